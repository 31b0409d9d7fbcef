apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nestedschedulers.controlplane.cluster.x-k8s.io
spec:
  group: controlplane.cluster.x-k8s.io
  names:
    categories:
    - capi
    - capn
    kind: NestedScheduler
    plural: nestedschedulers
    shortNames:
    - nsched
    singular: nestedscheduler
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.controlPlane
      name: Control plane
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha4
    schema:
      openAPIV3Schema:
        description: A NestedScheduler is the kube-scheduler of a NestedControlPlane. The first NodePool creates one.
        properties:
          spec:
            description: The desired state of a scheduler.
            properties:
              channel:
                description: Channel whose highest version is used. Defaults to `stable`.
                maxLength: 64
                nullable: true
                type: string
              controlPlane:
                description: Name of the NestedControlPlane in the same namespace. It is immutable.
                maxLength: 253
                minLength: 1
                type: string
              patches:
                description: Strategic merge patches for the rendered objects, applied in order. Container arguments merge by flag name.
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 64
                type: array
              replicas:
                description: Number of replicas. Defaults to 1. With 0, the component sleeps and keeps its data. Etcd accepts 0, 1, 3 or 5.
                format: int32
                maximum: 100.0
                minimum: 0.0
                nullable: true
                type: integer
              resources:
                description: Compute resources of the main container.
                nullable: true
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 64
                      x-kubernetes-int-or-string: true
                    description: Maximum amount of each resource.
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 64
                      x-kubernetes-int-or-string: true
                    description: Reserved amount of each resource.
                    type: object
                type: object
              updatePolicy:
                description: Whether a new channel head updates the component. Defaults to `Manual`.
                enum:
                - Manual
                - FollowChannel
                nullable: true
                type: string
              version:
                description: Version of the template, without a leading `v`. If set, `channel` is ignored.
                maxLength: 64
                nullable: true
                type: string
            required:
            - controlPlane
            type: object
          status:
            description: The status fields of control planes and components. All are optional, because external controllers write them too.
            nullable: true
            properties:
              conditions:
                description: '`Ready`, and one condition for each current problem.'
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
              errors:
                description: Problems that need attention.
                items:
                  type: string
                type: array
              healthy:
                description: Same as `ready`.
                nullable: true
                type: boolean
              members:
                description: The processes or Pods, with their restarts.
                items:
                  description: One process or Pod of a component.
                  properties:
                    lastExit:
                      description: The most recent exit.
                      nullable: true
                      properties:
                        at:
                          description: Time of the exit.
                          format: date-time
                          type: string
                        code:
                          description: Exit code, or 128 plus the number of the signal that ended the process.
                          format: int32
                          type: integer
                      required:
                      - at
                      - code
                      type: object
                    name:
                      description: Name of the member.
                      type: string
                    restartCount:
                      description: Number of restarts.
                      format: int32
                      type: integer
                  required:
                  - name
                  type: object
                type: array
              observedGeneration:
                description: The generation that this status describes.
                format: int64
                nullable: true
                type: integer
              phase:
                description: '`Pending`, `Provisioning`, `Ready`, `NotReady`, `Sleeping` or `Deleting`.'
                nullable: true
                type: string
              ready:
                description: Whether the object is usable now.
                nullable: true
                type: boolean
              version:
                description: The running version, which can differ from the requested one.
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
