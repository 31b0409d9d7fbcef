# The provider in planes.py, for `ALLOT=$(command -v allot) allot up --provider-dir examples/providers`.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: planes
spec:
  package: planes.py
---
# Makes profile `own`. The provider brings the definition of this kind: apply it once the ClusterProvider is ready.
# It names no Secret; one that it named would have to say so: kubectl label secret NAME -n allot-system
# secrets.cluster.openmcp.cloud/read-by=planes
apiVersion: planes.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: own
spec:
  providerRef: planes
