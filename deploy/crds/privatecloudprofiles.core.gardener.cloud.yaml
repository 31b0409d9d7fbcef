apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: privatecloudprofiles.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: PrivateCloudProfile
    plural: privatecloudprofiles
    shortNames:
    - pcp
    singular: privatecloudprofile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.parent
      name: Parent
      type: string
    - jsonPath: .status.conditions[?(@.type=="Rendered")].status
      name: Rendered
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A PrivateCloudProfile extends a CloudProfile for the Shoots in its namespace.
        properties:
          spec:
            description: The parent CloudProfile and the additions to it.
            properties:
              caBundle:
                description: Additional PEM-encoded CA certificates.
                maxLength: 524288
                nullable: true
                type: string
              kubernetes:
                description: Extended expiration dates for the parent's Kubernetes versions.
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
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - version
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-preserve-unknown-fields: true
              limits:
                description: Limits that apply to each Shoot. They can only lower the parent's limits.
                nullable: true
                properties:
                  maxNodesTotal:
                    description: Maximum number of nodes across all worker pools of a Shoot. Admission rejects a Shoot if the sum of its pools' `minimum` exceeds this limit, and warns if a pool's `maximum` does.
                    format: int32
                    nullable: true
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              machineImages:
                description: Additional machine images and versions, and extended expiration dates for the parent's image versions.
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
                description: Additional machine types.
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
              parent:
                description: 'The CloudProfile to extend, as a name or as `{kind: CloudProfile, name: <name>}`. Immutable.'
                x-kubernetes-preserve-unknown-fields: true
              regions:
                description: Additional regions, and additional zones for the parent's regions.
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
              volumeTypes:
                description: Additional volume types.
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
            description: Observed state of the PrivateCloudProfile.
            nullable: true
            properties:
              cloudProfile:
                description: 'The rendered profile: the parent CloudProfile merged with this spec.'
                nullable: true
                type: object
                x-kubernetes-map-type: atomic
                x-kubernetes-preserve-unknown-fields: true
              conditions:
                description: 'Conditions: `Rendered`, `ParentFound`, `InUse`.'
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
              conflicts:
                description: Entries that this profile and its parent define differently. The parent's definition takes precedence.
                items:
                  description: An entry that a private profile and its parent define differently.
                  properties:
                    childValue:
                      description: The private profile's values of the conflicting fields, as JSON.
                      type: string
                    parentValue:
                      description: The parent's values of the conflicting fields, as JSON. These values apply.
                      type: string
                    path:
                      description: Path of the entry, such as `spec.machineImages[custom].versions[5.0.0]`.
                      type: string
                    reason:
                      description: Reason for the conflict.
                      type: string
                  required:
                  - childValue
                  - parentValue
                  - path
                  - reason
                  type: object
                type: array
              expiredInUse:
                description: Expired versions that remain in the spec until no Shoot uses them.
                items:
                  description: An expired version that remains in the spec until no Shoot uses it.
                  properties:
                    expiredAt:
                      description: Expiration date of the version.
                      maxLength: 64
                      type: string
                    moreShoots:
                      description: Number of Shoots omitted from `shoots`.
                      format: int32
                      nullable: true
                      type: integer
                    path:
                      description: Path of the entry, such as `spec.machineImages[custom].versions[5.0.0]`.
                      type: string
                    shoots:
                      description: Names of the Shoots in this namespace that use the version. Long lists are truncated.
                      items:
                        type: string
                      type: array
                    version:
                      description: The expired version.
                      type: string
                  required:
                  - expiredAt
                  - path
                  - shoots
                  - version
                  type: object
                type: array
              observedGeneration:
                description: The `metadata.generation` that this status is based on.
                format: int64
                nullable: true
                type: integer
              removed:
                description: Expired versions that were removed from the spec.
                items:
                  description: An expired version that was removed from the spec.
                  properties:
                    expiredAt:
                      description: 'Effective expiration date: the later of the dates in the private profile and its parent.'
                      maxLength: 64
                      type: string
                    ownDate:
                      description: Expiration date in the private profile, if it differed from `expiredAt`.
                      maxLength: 64
                      nullable: true
                      type: string
                    path:
                      description: Path of the removed entry, such as `spec.kubernetes.versions[1.28.6]`.
                      type: string
                    removedAt:
                      description: Time of the removal.
                      maxLength: 64
                      type: string
                    version:
                      description: The removed version.
                      type: string
                  required:
                  - expiredAt
                  - path
                  - removedAt
                  - version
                  type: object
                type: array
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
