apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: traitequivalences.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: TraitEquivalence
    plural: traitequivalences
    shortNames:
    - teq
    singular: traitequivalence
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.traits
      name: Traits
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A TraitEquivalence makes trait names interchangeable in profiles, Purposes and ClusterRequests.
        properties:
          spec:
            description: A set of equivalent traits.
            properties:
              traits:
                description: Names of the equivalent traits. TraitEquivalences that share a trait are merged.
                items:
                  type: string
                maxItems: 64
                minItems: 2
                type: array
            required:
            - traits
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
