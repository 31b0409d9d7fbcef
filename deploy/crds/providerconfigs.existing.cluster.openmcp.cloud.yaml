apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: providerconfigs.existing.cluster.openmcp.cloud
spec:
  group: existing.cluster.openmcp.cloud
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
    - jsonPath: .spec.kubeconfigRef.name
      name: Kubeconfig
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ProviderConfig imports an existing cluster. A ClusterProvider with the package builtin:existing publishes it as a profile with the same name.
        properties:
          spec:
            description: Credentials and properties of an existing cluster.
            properties:
              kubeconfigRef:
                description: The Secret in the `allot-planes` namespace that contains an admin kubeconfig.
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
                    description: Namespace of the Secret. Must be `allot-planes` if set, because admin credentials are stored only there.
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
              oidc:
                description: The issuer that the cluster's API server trusts. Enables AccessRequests of type `OIDC`.
                nullable: true
                properties:
                  clientID:
                    description: Client ID. Must match `--oidc-client-id` of the target API server.
                    maxLength: 253
                    minLength: 1
                    type: string
                  extraScopes:
                    description: Scopes that clients request in addition to `openid`.
                    items:
                      type: string
                    maxItems: 16
                    type: array
                  issuer:
                    description: Issuer URL. Must match `--oidc-issuer-url` of the target API server.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  requesterPrefix:
                    description: Username prefix of this issuer on the platform's API server. Only users with the prefix are eligible, and it is stripped from their names. If unset, all users except `system:` users are eligible.
                    maxLength: 253
                    type: string
                  usernamePrefix:
                    description: Prefix that the target API server adds to user names, or `-` for none. Without `--oidc-username-prefix`, the server adds the issuer URL and `#`, unless the claim is `email`. If unset, names are bound without a prefix.
                    maxLength: 253
                    type: string
                required:
                - clientID
                - issuer
                type: object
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
                description: Additional traits. The provider detects `kubernetes.io/apis/compute` if the cluster has nodes, and `cluster.openmcp.cloud/workerless` otherwise.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
            required:
            - kubeconfigRef
            - providerRef
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
