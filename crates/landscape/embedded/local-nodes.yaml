# The profile of clusters with local nodes. The platform creates it once, and publishes it only with --local-nodes.
apiVersion: nested.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: local-nodes
spec:
  providerRef: nested
  # Serve only requests that set spec.nodes or ask for the trait allotment.dev/local-nodes.
  optIn: true
  nodePool:
    source:
      local: {}
