apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: shoots.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: Shoot
    plural: shoots
    singular: shoot
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cloudProfile.name
      name: CloudProfile
      type: string
    - jsonPath: .spec.region
      name: Region
      type: string
    - jsonPath: .spec.seedName
      name: Seed
      type: string
    - jsonPath: .status.lastOperation.state
      name: State
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A Shoot describes a cluster that uses the versions and infrastructure of a CloudProfile or a private profile.
        properties:
          spec:
            description: Desired state of the Shoot.
            properties:
              accessRestrictions:
                description: The access restrictions that the region and the Seed must support.
                items:
                  description: An access restriction of a region.
                  properties:
                    name:
                      description: Name of the restriction.
                      maxLength: 253
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 100
                type: array
              cloudProfile:
                description: Reference to the profile that the Shoot uses.
                nullable: true
                properties:
                  kind:
                    description: '`CloudProfile` (the default), `PrivateCloudProfile` or `NamespacedCloudProfile`.'
                    maxLength: 253
                    nullable: true
                    type: string
                  name:
                    description: Name of the profile.
                    maxLength: 253
                    type: string
                type: object
              cloudProfileName:
                description: Name of the CloudProfile that the Shoot uses. Older alternative to `cloudProfile`.
                maxLength: 253
                nullable: true
                type: string
              controlPlane:
                description: Settings of the control plane.
                nullable: true
                properties:
                  highAvailability:
                    description: High availability settings.
                    nullable: true
                    properties:
                      failureTolerance:
                        description: The failure that the control plane should survive.
                        nullable: true
                        properties:
                          type:
                            description: '`node` or `zone`. With `zone`, the Seed must have at least three zones.'
                            maxLength: 253
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              kubernetes:
                description: Kubernetes settings of the control plane.
                nullable: true
                properties:
                  version:
                    description: A Kubernetes version from the profile.
                    maxLength: 253
                    nullable: true
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              provider:
                description: Cloud provider and worker pools.
                nullable: true
                properties:
                  type:
                    description: Type of the cloud provider. Must match the type of the profile.
                    maxLength: 253
                    type: string
                  workers:
                    description: Worker pools. Names must be unique.
                    items:
                      description: A worker pool.
                      properties:
                        cri:
                          description: The container runtime of the pool. The image version must support it.
                          nullable: true
                          properties:
                            containerRuntimes:
                              description: Additional runtimes, such as gVisor.
                              items:
                                description: A runtime that runs containers in addition to the default one.
                                properties:
                                  type:
                                    description: Type of the runtime, such as `gvisor`.
                                    maxLength: 253
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              maxItems: 100
                              nullable: true
                              type: array
                            name:
                              description: Name of the runtime, such as `containerd`.
                              maxLength: 253
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        dataVolumes:
                          description: Additional volumes of each machine.
                          items:
                            description: A volume.
                            properties:
                              size:
                                description: Size of the volume.
                                maxLength: 64
                                nullable: true
                                x-kubernetes-int-or-string: true
                              type:
                                description: Name of a volume type in the profile.
                                maxLength: 253
                                nullable: true
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 100
                          type: array
                        kubernetes:
                          description: Kubernetes settings of the kubelets. The version defaults to the Shoot's version.
                          nullable: true
                          properties:
                            version:
                              description: A Kubernetes version from the profile.
                              maxLength: 253
                              nullable: true
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        machine:
                          description: Machine settings of the pool.
                          properties:
                            architecture:
                              description: CPU architecture. Defaults to that of the machine type.
                              maxLength: 253
                              nullable: true
                              type: string
                            image:
                              description: A machine image from the profile.
                              nullable: true
                              properties:
                                name:
                                  description: Name of the image.
                                  maxLength: 253
                                  type: string
                                version:
                                  description: Version of the image, or a prefix such as `12` or `12.1`. An exact match takes precedence over a prefix.
                                  maxLength: 253
                                  nullable: true
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type:
                              description: Name of a machine type in the profile.
                              maxLength: 253
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maximum:
                          description: Maximum number of nodes.
                          format: int32
                          nullable: true
                          type: integer
                        minimum:
                          description: Minimum number of nodes. The sum over all pools must not exceed the profile's `limits.maxNodesTotal`.
                          format: int32
                          nullable: true
                          type: integer
                        name:
                          description: Name of the pool.
                          maxLength: 253
                          type: string
                        volume:
                          description: Root volume of each machine.
                          nullable: true
                          properties:
                            size:
                              description: Size of the volume.
                              maxLength: 64
                              nullable: true
                              x-kubernetes-int-or-string: true
                            type:
                              description: Name of a volume type in the profile.
                              maxLength: 253
                              nullable: true
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        zones:
                          description: Availability zones of the pool.
                          items:
                            maxLength: 253
                            type: string
                          maxItems: 100
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 1000
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              purpose:
                description: '`evaluation`, `testing`, `development` or `production`. With `testing`, the control plane may run in any region.'
                maxLength: 253
                nullable: true
                type: string
              region:
                description: Name of a region in the profile. Required and immutable.
                maxLength: 253
                nullable: true
                type: string
              schedulerName:
                description: The scheduler that places the Shoot. Defaults to `default-scheduler`, the built-in one. Immutable.
                maxLength: 253
                nullable: true
                type: string
              seedName:
                description: The Seed that hosts the control plane. The scheduler sets it if it is empty. Only a migration changes it.
                maxLength: 253
                nullable: true
                type: string
              seedSelector:
                description: Limits the Seeds that can host the control plane.
                nullable: true
                properties:
                  matchExpressions:
                    description: Label selector requirements that a Seed must meet.
                    items:
                      description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          maxLength: 506
                          type: string
                        operator:
                          description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                          maxLength: 253
                          type: string
                        values:
                          description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            maxLength: 253
                            type: string
                          maxItems: 100
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    maxItems: 100
                    nullable: true
                    type: array
                  matchLabels:
                    additionalProperties:
                      maxLength: 253
                      type: string
                    description: Labels that a Seed must have.
                    maxProperties: 100
                    nullable: true
                    type: object
                  providerTypes:
                    description: Allowed provider types of a Seed, or `*` for all. In a profile, defaults to the type of the profile.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 100
                    nullable: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tolerations:
                description: The Seed taints that the Shoot tolerates. The project's whitelist or the global one must allow them.
                items:
                  description: A toleration of a Seed's taint.
                  properties:
                    key:
                      description: Key of the taint.
                      maxLength: 317
                      type: string
                    value:
                      description: Value of the taint.
                      maxLength: 253
                      nullable: true
                      type: string
                  required:
                  - key
                  type: object
                maxItems: 100
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            description: Observed state of the Shoot.
            nullable: true
            properties:
              advertisedAddresses:
                description: The addresses of the API server.
                items:
                  description: An address of a Shoot's API server.
                  properties:
                    name:
                      description: Name of the address, such as `external`.
                      type: string
                    url:
                      description: The URL.
                      type: string
                  required:
                  - name
                  - url
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              conditions:
                description: The state of the placement and of the control plane.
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
                  x-kubernetes-preserve-unknown-fields: true
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              kubernetes:
                description: The version that the control plane runs.
                nullable: true
                properties:
                  version:
                    description: Partial (`1.30`) or full (`1.30.2`) version. Components are compared numerically.
                    maxLength: 64
                    nullable: true
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              lastOperation:
                description: The current or most recent operation.
                nullable: true
                properties:
                  description:
                    description: A description of the state.
                    type: string
                  lastUpdateTime:
                    description: The time of the last change.
                    format: date-time
                    nullable: true
                    type: string
                  progress:
                    description: Progress in percent.
                    format: int32
                    type: integer
                  state:
                    description: The state of the operation, such as `Pending`, `Processing`, `Succeeded` or `Error`.
                    type: string
                  type:
                    description: The kind of operation, such as `Create`, `Reconcile`, `Migrate` or `Delete`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              observedGeneration:
                description: The generation that this status is based on.
                format: int64
                nullable: true
                type: integer
              seedName:
                description: The Seed that has the control plane's data. It differs from `spec.seedName` during a migration.
                nullable: true
                type: string
              technicalID:
                description: The namespace of the control plane in the Seed's cluster.
                nullable: true
                type: string
              workers:
                description: '`Managed` while the Shoot has NodePools, and otherwise `NotManaged`.'
                nullable: true
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.seedName
    - jsonPath: .status.seedName
    served: true
    storage: true
    subresources:
      status: {}
