apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusters.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: Cluster
    plural: clusters
    singular: cluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.purposes
      name: Purposes
      type: string
    - jsonPath: .spec.clusterProviderRef.name
      name: Provider
      type: string
    - jsonPath: .spec.clusterProviderRef.profile
      name: Profile
      type: string
    - jsonPath: .status.kubernetes.version
      name: Version
      type: string
    - jsonPath: .spec.dedicated
      name: Dedicated
      priority: 1
      type: boolean
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A Cluster is a Kubernetes cluster that a ClusterProvider provisions from one of its profiles.
        properties:
          spec:
            description: Desired state of the Cluster, including its tenants.
            properties:
              ceilings:
                description: Permission ceilings, one for each Purpose that defines one. Only the platform can set them.
                items:
                  description: The last observed permission ceiling of a Purpose.
                  properties:
                    purpose:
                      description: Name of the Purpose.
                      maxLength: 253
                      minLength: 1
                      type: string
                    rules:
                      default: []
                      description: Maximum permissions that an AccessRequest can receive.
                      items:
                        description: An RBAC rule that limits the permissions of AccessRequests.
                        properties:
                          apiGroups:
                            description: Allowed API groups. `*` matches all.
                            items:
                              type: string
                            maxItems: 256
                            type: array
                          nonResourceURLs:
                            description: Allowed non-resource URLs. Applies only to permissions without a namespace.
                            items:
                              type: string
                            maxItems: 256
                            type: array
                          requesterGroups:
                            description: Limits the rule to AccessRequests created by a member of one of these groups. An empty list matches all.
                            items:
                              type: string
                            maxItems: 64
                            type: array
                          resourceNames:
                            description: Allowed object names. An empty list matches all.
                            items:
                              type: string
                            maxItems: 256
                            type: array
                          resources:
                            description: Allowed resources. `*` matches all.
                            items:
                              type: string
                            maxItems: 256
                            type: array
                          scope:
                            description: Scope of the rule. `Any` (the default) applies everywhere. `PrefixedNamespaces` applies only in namespaces with the tenant's prefix, or everywhere on a dedicated Cluster.
                            enum:
                            - Any
                            - PrefixedNamespaces
                            nullable: true
                            type: string
                          verbs:
                            description: Allowed verbs. `*` matches all.
                            items:
                              type: string
                            maxItems: 256
                            minItems: 1
                            type: array
                        required:
                        - verbs
                        type: object
                      maxItems: 64
                      type: array
                  required:
                  - purpose
                  type: object
                maxItems: 16
                type: array
              clusterConfigRef:
                description: Reference to provider-specific settings for this Cluster.
                nullable: true
                properties:
                  apiGroup:
                    description: API group of the object.
                    maxLength: 253
                    type: string
                  kind:
                    description: Kind of the object.
                    maxLength: 63
                    type: string
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - apiGroup
                - kind
                - name
                type: object
              clusterProviderRef:
                description: The provider and profile that provision the Cluster.
                properties:
                  name:
                    description: Name of the ClusterProvider.
                    maxLength: 253
                    minLength: 1
                    type: string
                  profile:
                    description: Name of a profile that the provider publishes.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                - profile
                type: object
              dedicated:
                description: Whether the Cluster serves a single tenant. A manually created Cluster accepts no requests while this is unset.
                nullable: true
                type: boolean
              deletionPolicy:
                description: Whether an idle Cluster is deleted after `idleGrace` (`WhenIdle`) or kept (`Retain`). A Purpose defaults to `WhenIdle`. Only the platform can set it on a Cluster, and a Cluster without it is kept.
                enum:
                - WhenIdle
                - Retain
                nullable: true
                type: string
              idleGrace:
                description: How long the Cluster is kept while idle, as a Go duration. Only the platform can set it.
                maxLength: 64
                nullable: true
                type: string
              kubernetes:
                default: {}
                description: The Kubernetes version to run.
                properties:
                  version:
                    description: Partial (`1.30`) or full (`1.30.2`) version. Components are compared numerically.
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
              purposes:
                default: []
                description: Names of the Purposes that the Cluster serves, in the order of the request that created it. Purposes are never added later.
                items:
                  type: string
                maxItems: 16
                type: array
              tenants:
                description: ClusterRequests placed on the Cluster. Grants are derived from this list. Only the platform can set it.
                items:
                  description: A ClusterRequest that is or was placed on a Cluster.
                  properties:
                    name:
                      description: Name of the ClusterRequest.
                      maxLength: 253
                      minLength: 1
                      type: string
                    namespace:
                      description: Namespace of the ClusterRequest.
                      maxLength: 63
                      minLength: 1
                      type: string
                    prefix:
                      default: ""
                      description: The tenant's prefix for the names of cluster-scoped objects. Empty on a dedicated Cluster.
                      maxLength: 20
                      type: string
                    released:
                      description: Whether the tenant has released its capacity. The entry remains while objects with its prefix may exist.
                      type: boolean
                    requestUID:
                      description: UID of the ClusterRequest.
                      maxLength: 64
                      minLength: 1
                      type: string
                    unseen:
                      description: True until the platform has verified that only the tenant's objects have the prefix. The tenant receives no access until then.
                      type: boolean
                  required:
                  - name
                  - namespace
                  - requestUID
                  type: object
                maxItems: 1000
                type: array
            required:
            - clusterProviderRef
            type: object
          status:
            description: Observed state of the Cluster.
            nullable: true
            properties:
              conditions:
                description: 'Conditions: `ClusterHealthy` (set by the provider), `Provisioned`, `Withdrawn`, `DeletionBlocked`, `Ready`, `ReleaseApplied`, `ProfileMismatch`.'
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
              kubernetes:
                description: The Kubernetes version that the Cluster currently runs.
                nullable: true
                properties:
                  version:
                    description: Partial (`1.30`) or full (`1.30.2`) version. Components are compared numerically.
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
              lastReconcileTime:
                description: Time of the last status update.
                format: date-time
                nullable: true
                type: string
              leftovers:
                description: Revoked identities that could not be deleted because the cluster was unreachable.
                items:
                  description: An identity that outlived its AccessRequest because its Cluster could not be reached.
                  properties:
                    accessRequest:
                      description: '`namespace/name` of the AccessRequest.'
                      maxLength: 320
                      type: string
                    notAfter:
                      description: Expiration time of the identity's last token.
                      format: date-time
                      nullable: true
                      type: string
                    uid:
                      description: UID of the AccessRequest.
                      maxLength: 64
                      type: string
                  required:
                  - accessRequest
                  - uid
                  type: object
                maxItems: 1000
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
              phase:
                description: Informational summary of the Cluster's state. Use the conditions for automation.
                enum:
                - Progressing
                - Succeeded
                - Failed
                - Deleting
                nullable: true
                type: string
              providerStatus:
                description: Provider-specific state. The provider must be able to rebuild it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              release:
                description: The release, if the Cluster's ProviderConfig has one.
                nullable: true
                properties:
                  clusterProfile:
                    description: The release profile that is recorded in the cluster.
                    nullable: true
                    type: string
                  desiredVersion:
                    description: The version of the ProviderConfig's payload.
                    nullable: true
                    type: string
                  providerConfig:
                    description: Name of the ProviderConfig that the release comes from.
                    type: string
                  version:
                    description: The version that was last applied completely.
                    nullable: true
                    type: string
                required:
                - providerConfig
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
