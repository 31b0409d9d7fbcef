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
            description: Settings for new control planes. Only changes to `release` affect existing ones.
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
              release:
                description: The release that every Cluster gets before it becomes ready.
                nullable: true
                properties:
                  capabilities:
                    description: Enabled capabilities. If unset, all are enabled.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 64
                    nullable: true
                    type: array
                  clusterProfile:
                    description: Release profile of new Clusters. Running Clusters keep theirs. Defaults to the platform's `CLUSTER_PROFILE` variable, and else to `self-managed-high-availability`.
                    maxLength: 63
                    nullable: true
                    type: string
                  featureSet:
                    description: Feature set, such as `TechPreviewNoUpgrade`. Defaults to `Default`.
                    maxLength: 63
                    nullable: true
                    type: string
                  maxUnavailable:
                    description: Number of Clusters in each wave of a rollout. Defaults to 1. With 0, no further wave starts.
                    format: int32
                    maximum: 1000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  payload:
                    description: An image reference, or the absolute path of a directory or OCI layout on the platform's host. Changing it starts a rollout.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  prune:
                    description: If true, an update deletes the objects that the new payload no longer includes.
                    type: boolean
                  timeout:
                    description: Time after which applying the release to one Cluster counts as failed, as a Go duration. Defaults to `10m`.
                    maxLength: 64
                    nullable: true
                    type: string
                required:
                - payload
                type: object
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
