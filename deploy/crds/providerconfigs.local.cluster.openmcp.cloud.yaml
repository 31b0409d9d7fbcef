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
              simulateRollouts:
                description: If true, workloads report ready although nothing runs. The profile is then used only if a request or its Purposes ask for the trait `cluster.openmcp.cloud/simulated-rollouts` or list the profile.
                type: boolean
            required:
            - providerRef
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
