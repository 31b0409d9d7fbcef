apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: purposes.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: Purpose
    plural: purposes
    singular: purpose
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.dedicated
      name: Dedicated
      type: boolean
    - jsonPath: .spec.maxTenants
      name: Max-Tenants
      type: integer
    - jsonPath: .spec.maxClusters
      name: Max-Clusters
      type: integer
    - jsonPath: .status.clusters
      name: Clusters
      type: integer
    - jsonPath: .status.spares
      name: Spares
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A Purpose defines a class of clusters that teams can request: whether they are shared, their traits, their capacity and the maximum permissions on them.'
        properties:
          spec:
            description: Scheduling and access rules for Clusters with this Purpose.
            properties:
              allowedNamespaces:
                description: Selects the namespaces that can request this Purpose. If unset, all namespaces can, or with `snapshotRef` only the snapshot's namespace.
                nullable: true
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
              dedicated:
                description: Whether each request gets its own Cluster. Defaults to false.
                nullable: true
                type: boolean
              defaultLifetime:
                description: The `spec.lifetime` of a new request that sets none, as a Go duration. Defaults to `maxLifetime`. If a request has several Purposes, the lowest value applies.
                maxLength: 64
                nullable: true
                type: string
              deletionPolicy:
                description: Whether an idle Cluster is deleted after `idleGrace` (`WhenIdle`) or kept (`Retain`). A Purpose defaults to `WhenIdle`. Only the platform can set it on a Cluster, and a Cluster without it is kept.
                enum:
                - WhenIdle
                - Retain
                nullable: true
                type: string
              description:
                description: One-line summary of the intended use, for users who choose between Purposes.
                maxLength: 256
                nullable: true
                type: string
              idleGrace:
                description: How long an idle Cluster is kept, as a Go duration. Defaults to `5m`, and to a day for a virtual cluster that has a bound claim and did not expire.
                maxLength: 64
                nullable: true
                type: string
              maxClusters:
                description: Maximum number of Clusters with this Purpose, including spare and terminating ones. If unset, there is no limit.
                format: int32
                minimum: 0.0
                nullable: true
                type: integer
              maxLifetime:
                description: Maximum `spec.lifetime` of a request, as a Go duration. If a request has several Purposes, the lowest value applies. Lowering it does not shorten the lifetime of existing requests.
                maxLength: 64
                nullable: true
                type: string
              maxTenants:
                description: Maximum number of tenants per shared Cluster. Defaults to 1,000, which is also the upper limit. Lowering it does not evict tenants.
                format: int32
                maximum: 1000.0
                minimum: 1.0
                nullable: true
                type: integer
              namespace:
                description: Namespace of new Clusters. Defaults to the request's namespace for dedicated Clusters and to `allot-clusters` for shared Clusters.
                maxLength: 63
                minLength: 1
                nullable: true
                type: string
              permissionCeiling:
                description: Maximum permissions that an AccessRequest can receive on Clusters with this Purpose. If unset, this Purpose imposes no limit. A shared Cluster whose Purposes have no ceiling gets a default one.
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
                nullable: true
                type: array
              profiles:
                description: Preferred profiles in order, as `profile` or `provider/profile`. Unlisted profiles rank last.
                items:
                  type: string
                maxItems: 64
                type: array
              sleepAfterIdle:
                description: Time without activity after which a virtual cluster sleeps, as a Go duration. It skips clusters with published routes or Services, or with active CronJobs. If a request has several Purposes, the lowest value applies.
                maxLength: 64
                nullable: true
                type: string
              snapshotRef:
                description: The ClusterSnapshot whose objects each new cluster starts with. The namespace is required. The Purpose's author needs the verb `use` on the snapshot, and its requesters do not.
                nullable: true
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: Namespace of the object. Defaults to the namespace of the referring object.
                    maxLength: 63
                    nullable: true
                    type: string
                required:
                - name
                type: object
              strategy:
                description: Tie-breaker between equally suitable Clusters or profiles. `Balanced` (the default) prefers the fewest tenants, and `Pack` prefers the most.
                enum:
                - Balanced
                - Pack
                nullable: true
                type: string
              tenantAPIGroups:
                description: API groups that the tenants of a shared Cluster may own. An owner can request access to its CRDs and their objects beyond `permissionCeiling`. All Purposes of a Cluster must permit a group. If unset, tenants own none.
                items:
                  description: API groups that tenants may own.
                  properties:
                    allNamespaces:
                      description: Whether the owner may reach the group's objects in all namespaces, and configure conversion webhooks.
                      type: boolean
                    group:
                      description: A group, `*.DOMAIN` for all groups below a domain, or `*`. The groups of Kubernetes and the platform never match.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - group
                  type: object
                maxItems: 64
                type: array
              tenantMaxBytes:
                description: Maximum total size of the objects in a dedicated `local` Cluster, or for each tenant of a shared one, such as `1Gi`. Defaults to `--tenant-max-bytes`. If a Cluster has several Purposes, the lowest value applies.
                maxLength: 64
                nullable: true
                x-kubernetes-int-or-string: true
              tenantMaxObjects:
                description: Maximum number of objects in a dedicated `local` Cluster, or for each tenant of a shared one. Defaults to `--tenant-max-objects`. If a Cluster has several Purposes, the lowest value applies.
                format: int64
                minimum: 1.0
                nullable: true
                type: integer
              traits:
                description: Required or preferred traits. Expressions are not allowed.
                items:
                  description: A trait or a trait expression. Exactly one of `trait`, `or`, `and`, `xor` and `not` must be set. `not` takes one entry, and the other operators take a list. Expressions are allowed only in ClusterRequests, with at most 6 levels and 32 leaves.
                  properties:
                    name:
                      description: Alias for `trait`. The platform never writes it.
                      maxLength: 253
                      type: string
                    negated:
                      description: If true, the entry asks for the absence of the trait. Defaults to false.
                      type: boolean
                    optional:
                      description: If true, the entry only ranks candidates and never causes a denial. Defaults to false.
                      type: boolean
                    trait:
                      description: Name of the trait, such as `infrastructure/vendor/local`.
                      maxLength: 253
                      type: string
                    weight:
                      description: Weight of an optional entry when candidates are ranked. Defaults to 1.
                      format: int32
                      maximum: 100.0
                      minimum: 1.0
                      type: integer
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 64
                type: array
              wakeOnVisit:
                description: The default of a request's `spec.sleep.onVisit`. If true, virtual clusters with published routes sleep too, and an HTTP request wakes them. If a request has several Purposes, one is enough.
                type: boolean
              warm:
                description: Number of spare Clusters to keep ready. A matching request for only this Purpose gets one immediately. Spares count toward `maxClusters`.
                format: int32
                maximum: 100.0
                minimum: 0.0
                nullable: true
                type: integer
            type: object
          status:
            description: Observed state of the Purpose.
            nullable: true
            properties:
              clusters:
                description: Number of Clusters that count toward `maxClusters`. May lag by a few seconds.
                format: int64
                nullable: true
                type: integer
              conditions:
                description: 'Conditions: `SparesReady`, if `spec.warm` is greater than 0.'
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
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
              offers:
                description: Types of cluster that tenants can get in every allowed namespace, starting with the preferred one. `allot get purposes` also shows those that are limited to some namespaces or users.
                items:
                  description: A type of cluster that a request can get.
                  properties:
                    optInTrait:
                      description: If set, a request gets this type of cluster only if it asks for this trait.
                      nullable: true
                      type: string
                    runsPods:
                      description: Whether the cluster runs Pods. Unset if its profile does not specify that.
                      nullable: true
                      type: boolean
                    traits:
                      description: Traits of the cluster.
                      items:
                        type: string
                      type: array
                    versions:
                      description: Kubernetes versions, newest first.
                      items:
                        type: string
                      type: array
                  type: object
                type: array
              spares:
                description: Number of available spare Clusters. May lag by a few seconds.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
