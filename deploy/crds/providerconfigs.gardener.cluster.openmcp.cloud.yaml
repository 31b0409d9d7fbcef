apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.gardener.cluster.openmcp.cloud
spec:
  group: gardener.cluster.openmcp.cloud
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
    - jsonPath: .spec.shootTemplate.metadata.namespace
      name: Shoots In
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ProviderConfig configures Clusters that each have a Shoot. A ClusterProvider with the package builtin:gardener publishes it as the profiles NAME and NAME-workerless.
        properties:
          spec:
            description: Settings for new Shoots. Only changes to `release` affect existing ones.
            properties:
              gardenKubeconfigRef:
                description: The kubeconfig of the garden, which is the API server that stores the Shoots. Defaults to the platform's own API.
                nullable: true
                properties:
                  key:
                    description: Key in the Secret's data. Defaults to `kubeconfig`.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: Namespace of the Secret. Defaults to `allot-system`.
                    maxLength: 63
                    nullable: true
                    type: string
                  type:
                    description: Kind of the object that contains the kubeconfig.
                    enum:
                    - Secret
                    nullable: true
                    type: string
                required:
                - name
                type: object
              maxClusters:
                description: Maximum number of clusters per profile. Unlimited if unset.
                format: int32
                minimum: 0.0
                nullable: true
                type: integer
              optIn:
                description: If true, the profiles are used only if a request or its Purposes ask for the trait `infrastructure/vendor/<provider type>` or list the profile.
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
              shootTemplate:
                description: The Shoot to create for each Cluster. The provider sets its name and Kubernetes version.
                properties:
                  metadata:
                    description: The metadata of the Shoot.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Shoot.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the Shoot.
                        type: object
                      namespace:
                        description: The project's namespace in the garden.
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - namespace
                    type: object
                  spec:
                    description: The spec of the Shoot. It must name a cloud profile and a provider type.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - metadata
                - spec
                type: object
              traits:
                description: Traits in addition to the vendor, and to compute or workerless.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
            required:
            - providerRef
            - shootTemplate
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
