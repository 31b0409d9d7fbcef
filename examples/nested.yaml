# The provider of upstream control planes. The platform creates these objects once.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: nested
spec:
  package: builtin:nested
---
apiVersion: nested.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: nested
spec:
  providerRef: nested
  # Serve only requests that ask for the trait infrastructure/vendor/nested.
  optIn: true
