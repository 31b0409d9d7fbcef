apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.local.cluster.openmcp.cloud
spec:
  group: local.cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ProviderConfig
    plural: providerconfigs
    singular: providerconfig
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.providerRef
      name: Provider
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ProviderConfig configures logical clusters. A ClusterProvider with the package builtin:local publishes it as a profile with the same name.
        properties:
          spec:
            description: Settings of one profile of the local provider.
            properties:
              providerRef:
                description: Name of the ClusterProvider that uses this ProviderConfig.
                maxLength: 253
                minLength: 1
                type: string
            required:
            - providerRef
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
