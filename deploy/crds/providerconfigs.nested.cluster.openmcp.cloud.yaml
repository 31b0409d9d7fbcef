apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.nested.cluster.openmcp.cloud
spec:
  group: nested.cluster.openmcp.cloud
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
    - jsonPath: .spec.runtime
      name: Runtime
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ProviderConfig configures Clusters that each have a NestedControlPlane. A ClusterProvider with the package builtin:nested publishes it as a profile with the same name.
        properties:
          spec:
            description: Settings for new control planes. Changes do not affect existing ones.
            properties:
              apiserver:
                description: Settings for the NestedAPIServer.
                nullable: true
                properties:
                  patches:
                    description: Strategic merge patches for the rendered objects. The provider sets their `metadata.name`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                  replicas:
                    description: Number of replicas. Defaults to 1.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  resources:
                    description: Compute resources of the main container.
                    nullable: true
                    properties:
                      limits:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Maximum amount of each resource.
                        type: object
                      requests:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Reserved amount of each resource.
                        type: object
                    type: object
                type: object
              controllerManager:
                description: Settings for the NestedControllerManager.
                nullable: true
                properties:
                  patches:
                    description: Strategic merge patches for the rendered objects. The provider sets their `metadata.name`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                  replicas:
                    description: Number of replicas. Defaults to 1.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  resources:
                    description: Compute resources of the main container.
                    nullable: true
                    properties:
                      limits:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Maximum amount of each resource.
                        type: object
                      requests:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Reserved amount of each resource.
                        type: object
                    type: object
                type: object
              etcd:
                description: Settings for the NestedEtcd.
                nullable: true
                properties:
                  patches:
                    description: Strategic merge patches for the rendered objects. The provider sets their `metadata.name`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                  replicas:
                    description: Number of replicas. Defaults to 1.
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  resources:
                    description: Compute resources of the main container.
                    nullable: true
                    properties:
                      limits:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Maximum amount of each resource.
                        type: object
                      requests:
                        additionalProperties:
                          maxLength: 64
                          x-kubernetes-int-or-string: true
                        description: Reserved amount of each resource.
                        type: object
                    type: object
                type: object
              maxClusters:
                description: Maximum number of clusters. Defaults to 8 on the process runtime, and to no limit on the others.
                format: int32
                minimum: 0.0
                nullable: true
                type: integer
              optIn:
                description: If true, the profile is used only if a request or its Purposes ask for the trait `infrastructure/vendor/nested` or list the profile.
                type: boolean
              providerRef:
                description: Name of the ClusterProvider that uses this ProviderConfig.
                maxLength: 253
                minLength: 1
                type: string
              runtime:
                description: The runtime that runs a control plane.
                enum:
                - logical
                - process
                - kubernetes
                nullable: true
                type: string
              traits:
                description: Traits in addition to `cluster.openmcp.cloud/workerless` and `infrastructure/vendor/nested`.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
            required:
            - providerRef
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
