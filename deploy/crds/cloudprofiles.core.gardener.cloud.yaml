apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: cloudprofiles.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: CloudProfile
    plural: cloudprofiles
    shortNames:
    - cprofile
    - cpfl
    singular: cloudprofile
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.type
      name: Type
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A CloudProfile lists the Kubernetes versions, machine images, machine types, volume types and regions that Shoots can use.
        properties:
          spec:
            description: The versions and infrastructure that Shoots can use.
            properties:
              automaticImageUpdates:
                description: Whether the platform updates the machine images of Shoots in their maintenance windows, which replaces their machines. It also applies to the Shoots of private profiles. Defaults to false.
                nullable: true
                type: boolean
              bastion:
                description: Machine settings for bastion hosts.
                nullable: true
                properties:
                  machineImage:
                    description: Machine image of bastion hosts.
                    nullable: true
                    properties:
                      name:
                        description: Name of the image.
                        maxLength: 253
                        type: string
                      version:
                        description: Version of the image.
                        maxLength: 253
                        nullable: true
                        type: string
                    type: object
                  machineType:
                    description: Machine type of bastion hosts.
                    nullable: true
                    properties:
                      name:
                        description: Name of the referenced entry.
                        maxLength: 253
                        type: string
                    type: object
                type: object
                x-kubernetes-preserve-unknown-fields: true
              caBundle:
                description: PEM-encoded CA certificates to install on every machine.
                maxLength: 524288
                nullable: true
                type: string
              kubernetes:
                description: Available Kubernetes versions.
                nullable: true
                properties:
                  versions:
                    description: List of versions. Each version must be unique.
                    items:
                      description: A Kubernetes version.
                      properties:
                        classification:
                          description: 'Lifecycle stage: `unavailable`, `preview`, `supported`, `deprecated` or `expired`.'
                          maxLength: 253
                          nullable: true
                          type: string
                        expirationDate:
                          description: Time (RFC 3339) from which Shoots cannot start using this version. If unset, the version does not expire.
                          maxLength: 64
                          nullable: true
                          type: string
                        lifecycle:
                          description: Lifecycle stages in order, as an alternative to `expirationDate` and `classification`. Shoots cannot start using the version before the first stage, or in the stages `unavailable` and `expired`.
                          items:
                            description: A stage in the lifecycle of a version.
                            properties:
                              classification:
                                description: '`unavailable`, `preview`, `supported`, `deprecated` or `expired`.'
                                maxLength: 253
                                type: string
                              startTime:
                                description: Time (RFC 3339) at which the stage starts. The first stage can omit it, and has then already started.
                                maxLength: 64
                                nullable: true
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 100
                          nullable: true
                          type: array
                        version:
                          description: Full version, such as `1.30.2`.
                          maxLength: 253
                          type: string
                      required:
                      - version
                      type: object
                      x-kubernetes-map-type: atomic
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - version
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-preserve-unknown-fields: true
              limits:
                description: Limits that apply to each Shoot, such as its number of nodes.
                nullable: true
                properties:
                  maxNodesTotal:
                    description: Maximum number of nodes across all worker pools of a Shoot. Admission rejects a Shoot if the sum of its pools' `minimum` exceeds this limit, and warns if a pool's `maximum` does.
                    format: int32
                    nullable: true
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              machineCapabilities:
                description: The capabilities that machine types and images can declare, with all of their values. It must include `architecture`. A worker pool needs an image flavor that shares a value of each with its machine type.
                items:
                  description: A capability that machine types and images can have.
                  properties:
                    name:
                      description: Name of the capability, such as `architecture`.
                      maxLength: 253
                      type: string
                    values:
                      description: All values of the capability.
                      items:
                        maxLength: 253
                        type: string
                      maxItems: 100
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 100
                nullable: true
                type: array
              machineImages:
                description: Available machine images. Names must be unique.
                items:
                  description: A machine image.
                  properties:
                    name:
                      description: Name of the image.
                      maxLength: 253
                      type: string
                    updateStrategy:
                      description: 'Largest version change allowed when machines are updated: `patch`, `minor` or `major`.'
                      maxLength: 253
                      nullable: true
                      type: string
                    versions:
                      description: Versions of the image. Each version must be unique.
                      items:
                        description: A version of a machine image.
                        properties:
                          architectures:
                            description: Supported CPU architectures. Defaults to those of `capabilityFlavors` or `machineCapabilities`, or to `amd64`.
                            items:
                              maxLength: 253
                              type: string
                            maxItems: 100
                            type: array
                          capabilityFlavors:
                            description: 'The variants of this version, each with the values that it supports per capability, such as `architecture: [arm64]`. An omitted capability has all values in `machineCapabilities`.'
                            items:
                              additionalProperties:
                                items:
                                  maxLength: 253
                                  type: string
                                maxItems: 100
                                type: array
                              maxProperties: 100
                              type: object
                            maxItems: 100
                            nullable: true
                            type: array
                          classification:
                            description: 'Lifecycle stage: `unavailable`, `preview`, `supported`, `deprecated` or `expired`.'
                            maxLength: 253
                            nullable: true
                            type: string
                          cri:
                            description: Supported container runtimes. Defaults to `containerd`.
                            items:
                              description: A container runtime that an image supports or a worker pool uses.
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
                            maxItems: 100
                            type: array
                          expirationDate:
                            description: Time (RFC 3339) from which Shoots cannot start using this version. If unset, the version does not expire.
                            maxLength: 64
                            nullable: true
                            type: string
                          kubeletVersionConstraint:
                            description: Constraint on compatible kubelet versions, such as `< 1.26`.
                            maxLength: 253
                            nullable: true
                            type: string
                          lifecycle:
                            description: Lifecycle stages in order, as an alternative to `expirationDate` and `classification`. Shoots cannot start using the version before the first stage, or in the stages `unavailable` and `expired`.
                            items:
                              description: A stage in the lifecycle of a version.
                              properties:
                                classification:
                                  description: '`unavailable`, `preview`, `supported`, `deprecated` or `expired`.'
                                  maxLength: 253
                                  type: string
                                startTime:
                                  description: Time (RFC 3339) at which the stage starts. The first stage can omit it, and has then already started.
                                  maxLength: 64
                                  nullable: true
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            maxItems: 100
                            nullable: true
                            type: array
                          version:
                            description: Image version, such as `15.4`.
                            maxLength: 253
                            type: string
                        required:
                        - version
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 1000
                      type: array
                      x-kubernetes-list-map-keys:
                      - version
                      x-kubernetes-list-type: map
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 500
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              machineTypes:
                description: Available machine types. Names must be unique.
                items:
                  description: A machine type.
                  properties:
                    architecture:
                      description: CPU architecture. Defaults to the one in `capabilities` or `machineCapabilities`, or to `amd64`.
                      maxLength: 253
                      nullable: true
                      type: string
                    capabilities:
                      additionalProperties:
                        items:
                          maxLength: 253
                          type: string
                        maxItems: 100
                        type: array
                      description: 'The values that the machine type supports per capability, such as `architecture: [arm64]`. An omitted capability has all values in `machineCapabilities`.'
                      maxProperties: 100
                      nullable: true
                      type: object
                    cpu:
                      description: Number of CPUs.
                      maxLength: 64
                      x-kubernetes-preserve-unknown-fields: true
                    gpu:
                      description: Number of GPUs. Defaults to 0.
                      maxLength: 64
                      x-kubernetes-preserve-unknown-fields: true
                    memory:
                      description: Amount of memory, such as `8Gi`.
                      maxLength: 64
                      nullable: true
                      x-kubernetes-int-or-string: true
                    name:
                      description: Name of the machine type.
                      maxLength: 253
                      type: string
                    storage:
                      description: Root volume included with the machine type.
                      nullable: true
                      properties:
                        class:
                          description: Class of the volume.
                          maxLength: 253
                          type: string
                        minSize:
                          description: Minimum size of the volume.
                          maxLength: 64
                          nullable: true
                          x-kubernetes-int-or-string: true
                        size:
                          description: Fixed size of the volume.
                          maxLength: 64
                          nullable: true
                          x-kubernetes-int-or-string: true
                        type:
                          description: Type of the volume.
                          maxLength: 253
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    usable:
                      description: Whether new machines can use this type. Defaults to true.
                      nullable: true
                      type: boolean
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 5000
                type: array
              providerConfig:
                description: Provider-specific configuration, preserved unchanged.
                x-kubernetes-preserve-unknown-fields: true
              regions:
                description: Available regions. Names must be unique.
                items:
                  description: A region.
                  properties:
                    accessRestrictions:
                      description: The access restrictions that Shoots in the region can require.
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
                      nullable: true
                      type: array
                    labels:
                      additionalProperties:
                        maxLength: 253
                        type: string
                      description: Labels that describe the region.
                      maxProperties: 100
                      nullable: true
                      type: object
                    name:
                      description: Name of the region.
                      maxLength: 253
                      type: string
                    zones:
                      description: Availability zones in the region. Names must be unique.
                      items:
                        description: An availability zone.
                        properties:
                          name:
                            description: Name of the zone.
                            maxLength: 253
                            type: string
                          unavailableMachineTypes:
                            description: Machine types that are not available in this zone.
                            items:
                              maxLength: 253
                              type: string
                            maxItems: 5000
                            type: array
                          unavailableVolumeTypes:
                            description: Volume types that are not available in this zone.
                            items:
                              maxLength: 253
                              type: string
                            maxItems: 1000
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 100
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 1000
                type: array
              seedSelector:
                description: Selects the Seeds that can host control planes.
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
              type:
                description: Type of the cloud provider, such as `aws`, `azure` or `gcp`.
                maxLength: 253
                type: string
              volumeTypes:
                description: Available volume types. Names must be unique.
                items:
                  description: A volume type.
                  properties:
                    class:
                      description: Class of the volume type.
                      maxLength: 253
                      type: string
                    minSize:
                      description: Minimum size of a volume.
                      maxLength: 64
                      nullable: true
                      x-kubernetes-int-or-string: true
                    name:
                      description: Name of the volume type.
                      maxLength: 253
                      type: string
                    usable:
                      description: Whether new volumes can use this type. Defaults to true.
                      nullable: true
                      type: boolean
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 1000
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            description: Observed state of the CloudProfile. All users can read it, so it counts dependents instead of naming them.
            nullable: true
            properties:
              conditions:
                description: 'Conditions: `InUse`, `ChildrenValid`.'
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
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
