apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterrequests.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ClusterRequest
    plural: clusterrequests
    shortNames:
    - creq
    singular: clusterrequest
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.purposes
      name: Purposes
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.expiresAt
      name: Expires
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ClusterRequest requests a shared or dedicated cluster. A granted request has a ClusterRequestGrant with the same name. A denied request lists the unmet requirements in its status.
        properties:
          spec:
            description: Requirements for the cluster.
            properties:
              apiGroups:
                description: API groups to own on a shared Cluster, so that the tenant can install their CRDs. The Purposes must permit them. You can add groups later. An owned group stays with the tenant until the request is deleted.
                items:
                  type: string
                maxItems: 8
                type: array
              dedicated:
                description: Whether the request needs its own Cluster. Defaults to true if any of its Purposes is dedicated.
                nullable: true
                type: boolean
              kubernetes:
                description: The requested Kubernetes version. Raising it upgrades a dedicated cluster, by at most one minor version.
                nullable: true
                properties:
                  version:
                    description: Partial (`1.30`) or full (`1.30.2`) version. Components are compared numerically.
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
              lifetime:
                description: Time from the request's creation until the platform deletes it and its access, as a Go duration such as `2h`. Raise it to postpone the deletion. If neither the request nor a Purpose sets one, the request does not expire.
                maxLength: 64
                nullable: true
                type: string
              mounts:
                description: Directories of the platform's machine that the cluster's `hostPath` volumes can use. The cluster needs local nodes, or an owner's host. It needs the verb `use-local-nodes` on `nodepools`.
                items:
                  description: A directory of the platform's machine that `hostPath` volumes can use.
                  properties:
                    directory:
                      description: The absolute path of the directory on the machine.
                      maxLength: 4096
                      minLength: 1
                      type: string
                    path:
                      description: The absolute path under which a `hostPath` volume finds the directory.
                      maxLength: 4096
                      minLength: 1
                      type: string
                    readOnly:
                      description: If true, Pods cannot change the directory.
                      type: boolean
                  required:
                  - directory
                  - path
                  type: object
                maxItems: 16
                type: array
              moveTo:
                description: Moves a virtual cluster and its volumes to another host, once for each value. Removing it cancels a move whose volumes are still being copied.
                nullable: true
                properties:
                  host:
                    description: The host that takes the cluster. It must be one on which the request could get a new cluster.
                    maxLength: 63
                    minLength: 1
                    type: string
                  interruptJobs:
                    description: If true, the Pods stop even while a Job runs, whose Pods then fail.
                    type: boolean
                  requestedAt:
                    description: A change of this time repeats a move that has failed.
                    format: date-time
                    nullable: true
                    type: string
                required:
                - host
                type: object
              nodes:
                description: Number of local nodes. The request gets a dedicated Cluster of the provider `nested`, and a later change scales it. It needs the verb `use-local-nodes` on `nodepools`.
                format: int32
                nullable: true
                type: integer
              prefix:
                description: Preferred prefix for the names of cluster-scoped objects on a shared Cluster. It consists of letters and digits, starts with a letter and ends with one hyphen.
                maxLength: 20
                nullable: true
                type: string
              priority:
                description: Requests with a higher priority are scheduled first. A waiting request gains one point per minute. Defaults to 0.
                format: int32
                nullable: true
                type: integer
              purposes:
                description: Names of Purposes, in order of precedence. Each name must be unique.
                items:
                  type: string
                maxItems: 16
                minItems: 1
                type: array
              quota:
                description: Limits for a virtual cluster, which replace those of its host. A change requires the verb `modify-spec-quota`. The quota of the namespace's Project still applies.
                nullable: true
                properties:
                  cpu:
                    description: CPU that those Pods request.
                    maxLength: 64
                    nullable: true
                    x-kubernetes-int-or-string: true
                  memory:
                    description: Memory that those Pods request.
                    maxLength: 64
                    nullable: true
                    x-kubernetes-int-or-string: true
                  pods:
                    description: Pods that have not finished, except for CoreDNS.
                    maxLength: 64
                    nullable: true
                    x-kubernetes-int-or-string: true
                  storage:
                    description: Storage that PersistentVolumeClaims request.
                    maxLength: 64
                    nullable: true
                    x-kubernetes-int-or-string: true
                type: object
              sleep:
                description: When the Pods of a virtual cluster stop. Its API, objects and volumes stay.
                nullable: true
                properties:
                  afterIdle:
                    description: Time without activity after which the cluster sleeps, as a Go duration such as `30m`, or `never`. It replaces the Purposes' `sleepAfterIdle`, and also applies to a cluster with published routes or CronJobs.
                    maxLength: 64
                    nullable: true
                    type: string
                  interruptJobs:
                    description: If true, a requested sleep starts even while a Job runs, whose Pods then fail.
                    type: boolean
                  onVisit:
                    description: If true, an HTTP request to a published host name wakes the cluster and keeps it awake, and most writes do not. The idle time defaults to the Purposes' `sleepAfterIdle`, or else to 30 minutes. It replaces their `wakeOnVisit`.
                    nullable: true
                    type: boolean
                  requested:
                    description: If true, the cluster sleeps until this field is unset.
                    type: boolean
                  startAsleep:
                    description: If true, a new cluster starts in an idle sleep, so it runs no Pod before its first activity. You can set it only when you create the request.
                    type: boolean
                  wokenAt:
                    description: A change of this time counts as activity, so it ends an idle sleep.
                    format: date-time
                    nullable: true
                    type: string
                type: object
              snapshotRef:
                description: The ClusterSnapshot whose objects the cluster starts with. The cluster is dedicated, and has the kind and version of the source. It needs the verb `use` on the snapshot.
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
              traits:
                description: 'Required or preferred traits, in addition to those of the Purposes. An entry can also be an expression: `or`, `and` or `xor` with a list of entries, or `not` with one entry.'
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
              undelete:
                description: The deleted ClusterRequest of this namespace whose logical or virtual cluster the request takes over, with its data. If several had the name, the newest counts, and the name of its Cluster selects another. If `purposes` is empty, the request gets the settings and the labels of the deleted one.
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
            required:
            - purposes
            type: object
          status:
            description: Observed state of the ClusterRequest.
            nullable: true
            properties:
              clusterRef:
                description: The Cluster that the request is bound to. The ClusterRequestGrant is authoritative.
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
              conditions:
                description: 'Conditions: `Ready` once granted, and others such as `PrefixHonored`, `VersionApplied` and `Sleeping` if applicable.'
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
              countedAge:
                description: Age of the request without downtime, as last recorded. A restarted platform counts on from this value.
                nullable: true
                type: string
              expiresAt:
                description: Time at which `spec.lifetime` ends.
                format: date-time
                nullable: true
                type: string
              findings:
                description: Unmet requirements of each candidate profile or Cluster, closest match first.
                items:
                  description: A requirement that a candidate does not meet.
                  properties:
                    cluster:
                      description: '`namespace/name` of the candidate, if it is a Cluster.'
                      type: string
                    detail:
                      description: The trait (as spelled in the request), version or Purpose that the reason refers to.
                      type: string
                    profile:
                      description: The profile of the candidate.
                      type: string
                    provider:
                      description: The ClusterProvider of the candidate.
                      type: string
                    reason:
                      description: Machine-readable reason why the candidate was ruled out.
                      type: string
                  required:
                  - reason
                  type: object
                maxItems: 32
                type: array
              findingsOmitted:
                description: Number of findings omitted from `findings`.
                format: int64
                nullable: true
                type: integer
              granted:
                description: Version and traits of the granted Cluster, which the requester may not be able to read.
                nullable: true
                properties:
                  copyOf:
                    description: '`namespace/name` of the ClusterSnapshot that the cluster started from.'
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
                  version:
                    description: Kubernetes version of the cluster.
                    type: string
                type: object
              lastReconcileTime:
                description: Time of the last status update.
                format: date-time
                nullable: true
                type: string
              message:
                description: Human-readable explanation of the decision.
                type: string
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
              reason:
                description: Machine-readable reason for the decision.
                type: string
              status:
                description: The decision on a ClusterRequest or AccessRequest.
                enum:
                - Granted
                - Denied
                - Pending
                nullable: true
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
