apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterconfigs.gardener.cluster.openmcp.cloud
spec:
  group: gardener.cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ClusterConfig
    plural: clusterconfigs
    singular: clusterconfig
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ClusterConfig changes the Shoots of the Clusters that name it in spec.clusterConfigRef.
        properties:
          spec:
            description: Changes to the Shoot of one Cluster.
            properties:
              shootTemplate:
                description: A JSON merge patch for the labels, annotations and spec of the ProviderConfig's `shootTemplate`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - shootTemplate
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
