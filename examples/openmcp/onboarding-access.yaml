# An administrator's access to the onboarding cluster.
apiVersion: clusters.openmcp.cloud/v1alpha1
kind: AccessRequest
metadata:
  name: onboarding-admin
  namespace: openmcp-system
spec:
  clusterRef: {name: onboarding, namespace: openmcp-system}
  token:
    roleRefs:
    - {kind: ClusterRole, name: cluster-admin}
