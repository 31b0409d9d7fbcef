apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.kind.cluster.openmcp.cloud
spec:
  group: kind.cluster.openmcp.cloud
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
    - jsonPath: .spec.workers
      name: Workers
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ProviderConfig configures kind clusters. A ClusterProvider with the package builtin:kind publishes it as a profile with the same name.
        properties:
          spec:
            description: Settings for the clusters that kind creates.
            properties:
              maxClusters:
                description: Maximum number of clusters. Defaults to 8.
                format: int32
                maximum: 64.0
                minimum: 0.0
                nullable: true
                type: integer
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
              traits:
                description: Traits in addition to `kubernetes.io/apis/compute` and `infrastructure/vendor/kind`.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
              versions:
                description: Supported Kubernetes versions. Defaults to the versions of the node images of one kind release.
                items:
                  description: A Kubernetes version and the node image that runs it.
                  properties:
                    deprecated:
                      description: If true, the version is selected only for requests that specify it exactly.
                      type: boolean
                    image:
                      description: Node image. Defaults to `kindest/node:v<version>`.
                      maxLength: 512
                      minLength: 1
                      nullable: true
                      type: string
                    version:
                      description: Full version, such as `1.34.0`.
                      maxLength: 64
                      minLength: 1
                      type: string
                  required:
                  - version
                  type: object
                maxItems: 32
                type: array
              workers:
                description: Number of worker nodes. Without workers, Pods run on the control plane node.
                format: int32
                maximum: 16.0
                minimum: 0.0
                nullable: true
                type: integer
            required:
            - providerRef
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
