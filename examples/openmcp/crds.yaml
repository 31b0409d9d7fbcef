# Minimal stand-ins for OpenMCP's CRDs, to try the provider without openmcp-operator. Do not apply them over the real ones.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterprofiles.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: ClusterProfile, plural: clusterprofiles}
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusters.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: Cluster, plural: clusters}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accessrequests.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: AccessRequest, plural: accessrequests}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
