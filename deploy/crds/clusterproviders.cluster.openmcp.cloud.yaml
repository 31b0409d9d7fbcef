apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterproviders.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ClusterProvider
    plural: clusterproviders
    shortNames:
    - cprov
    singular: clusterprovider
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.package
      name: Package
      type: string
    - jsonPath: .status.ready
      name: Ready
      type: boolean
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ClusterProvider creates and deletes clusters. It publishes profiles that describe their versions and traits.
        properties:
          spec:
            description: The package that implements the provider.
            properties:
              package:
                description: 'The provider to run: `builtin:<name>`, an OCI image, or the path of an executable in the provider directory.'
                maxLength: 1024
                minLength: 1
                type: string
              packagePullSecret:
                description: Image pull Secrets in the `allot-system` namespace.
                items:
                  description: A reference to an object that is cluster-scoped or whose namespace is implied.
                  properties:
                    name:
                      description: Name of the object.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
              restrictions:
                description: Limits profiles to the requests of some namespaces. A namespace must match every entry that applies to a profile. Profiles without an entry serve all namespaces.
                items:
                  description: The namespaces that can use some or all of a provider's profiles.
                  properties:
                    allowedNamespaces:
                      description: Selects the namespaces whose requests can get a new, spare or shared Cluster of these profiles.
                      properties:
                        matchExpressions:
                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                          items:
                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                          type: object
                      type: object
                    profiles:
                      description: Names of profiles, or of ProviderConfigs to restrict all of their profiles. If empty, the entry applies to all profiles of the provider.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 256
                      type: array
                  required:
                  - allowedNamespaces
                  type: object
                maxItems: 256
                type: array
            required:
            - package
            type: object
          status:
            description: Readiness and profiles of the provider.
            nullable: true
            properties:
              conditions:
                description: Conditions, including `ProviderReady`.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              lastReconcileTime:
                description: Time of the last status update.
                format: date-time
                nullable: true
                type: string
              message:
                description: Human-readable explanation of `ready`.
                type: string
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
              profiles:
                description: Types of cluster that the provider can create.
                items:
                  description: A type of cluster that a provider can create, identified as `provider/profile`.
                  properties:
                    accessBy:
                      description: The component that creates identities for AccessRequests. Defaults to `Platform`.
                      enum:
                      - Platform
                      - Provider
                      nullable: true
                      type: string
                    accessTypes:
                      description: Supported credential types. Defaults to `Token`.
                      items:
                        description: 'Type of credential: a ServiceAccount token (`Token`, the default) or an OpenID Connect login (`OIDC`).'
                        enum:
                        - Token
                        - OIDC
                        type: string
                      type: array
                    maxClusters:
                      description: Maximum number of Clusters, including terminating ones. Requests that need another Cluster stay pending. If unset, there is no limit.
                      format: int32
                      minimum: 0.0
                      nullable: true
                      type: integer
                    name:
                      description: Name of the profile, unique within the provider.
                      maxLength: 253
                      minLength: 1
                      type: string
                    oidc:
                      description: The issuer that the profile's clusters trust. Required for `OIDC` access if the platform creates the identities.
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
                    optInTrait:
                      description: One of the supported traits. If set, a request gets a new or existing Cluster of this profile only if it or its Purposes ask for this trait or list the profile.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                    providerConfigRef:
                      description: The ProviderConfig that defines the profile.
                      nullable: true
                      properties:
                        name:
                          description: Name of the object.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    seedLabels:
                      description: The labels of each Seed that a Shoot of the profile can get in another garden. Only the provider `gardener` sets it.
                      items:
                        additionalProperties:
                          type: string
                        type: object
                      maxItems: 64
                      type: array
                    supportedTraits:
                      description: Traits of the profile's clusters.
                      items:
                        description: A trait of a profile.
                        properties:
                          name:
                            description: Alias for `trait`.
                            maxLength: 253
                            nullable: true
                            type: string
                          trait:
                            description: Name of the trait.
                            maxLength: 253
                            nullable: true
                            type: string
                        type: object
                      maxItems: 256
                      type: array
                    supportedVersions:
                      description: Supported Kubernetes versions.
                      items:
                        description: A Kubernetes version of a profile.
                        properties:
                          deprecated:
                            description: If true, the version is selected only for requests that specify it exactly.
                            type: boolean
                          version:
                            description: Full version, such as `1.30.2`.
                            maxLength: 64
                            minLength: 1
                            type: string
                        required:
                        - version
                        type: object
                      maxItems: 512
                      type: array
                    versionHint:
                      description: How to make more versions available. It is shown to users whose version is not supported.
                      maxLength: 1024
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
              ready:
                default: false
                description: Whether the provider accepts new Clusters. Always present.
                type: boolean
              reason:
                description: Machine-readable reason for `ready`, such as `AllGood` or `HeartbeatMissed`.
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
