apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.scratch.cluster.openmcp.cloud
spec:
  group: scratch.cluster.openmcp.cloud
  scope: Cluster
  names: {kind: ProviderConfig, plural: providerconfigs}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [providerRef, maxClusters]
            properties:
              providerRef: {type: string}
              maxClusters: {type: integer, minimum: 0}
