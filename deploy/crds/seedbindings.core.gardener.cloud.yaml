apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: seedbindings.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: SeedBinding
    plural: seedbindings
    singular: seedbinding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.selectedSeeds.count
      name: Seeds
      type: integer
    - jsonPath: .status.taintedSeeds.count
      name: Tainted
      type: integer
    - jsonPath: .status.copiedFrom.group
      name: Copied-From
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A SeedBinding restricts the Shoots of a Project or ProjectGroup to some Seeds, and can reserve them.
        properties:
          seedSelector:
            description: The Seeds that Shoots may use. Without `providerTypes`, every type matches.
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
          spec:
            description: An alternative place for `taintSeed` and `seedSelector`. A binding cannot use both places.
            properties:
              seedSelector:
                description: The Seeds that Shoots may use. Without `providerTypes`, every type matches.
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
              taintSeed:
                description: Whether to reserve the selected Seeds. Requires the verb `taint-seeds`.
                nullable: true
                type: boolean
            type: object
          status:
            description: The observed state of a binding. A copy has only `copiedFrom`.
            nullable: true
            properties:
              conditions:
                description: '`Ready`, `SeedsSelected`, and one condition for each current problem.'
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
              copiedFrom:
                description: The original of this copy.
                nullable: true
                properties:
                  group:
                    description: Name of the ProjectGroup.
                    type: string
                  name:
                    description: Name of the original.
                    type: string
                  namespace:
                    description: Namespace of the original.
                    type: string
                required:
                - group
                - name
                - namespace
                type: object
              foreignShoots:
                description: Number of other projects' Shoots on the Seeds that this binding reserves.
                format: int64
                nullable: true
                type: integer
              observedGeneration:
                description: The generation that this status describes.
                format: int64
                nullable: true
                type: integer
              outOfPolicyShoots:
                description: The Shoots of the binding's projects on Seeds that no binding in its namespace selects, as `namespace/name`.
                nullable: true
                properties:
                  count:
                    description: Number of objects.
                    format: int64
                    type: integer
                  names:
                    description: Up to 50 names, sorted.
                    items:
                      type: string
                    type: array
                required:
                - count
                type: object
              reservedSeeds:
                description: The selected Seeds that other bindings reserve.
                nullable: true
                properties:
                  count:
                    description: Number of objects.
                    format: int64
                    type: integer
                  names:
                    description: Up to 50 names, sorted.
                    items:
                      type: string
                    type: array
                required:
                - count
                type: object
              selectedSeeds:
                description: The Seeds that the selector matches.
                nullable: true
                properties:
                  count:
                    description: Number of objects.
                    format: int64
                    type: integer
                  names:
                    description: Up to 50 names, sorted.
                    items:
                      type: string
                    type: array
                required:
                - count
                type: object
              taintedSeeds:
                description: The Seeds that have this binding's taint.
                nullable: true
                properties:
                  count:
                    description: Number of objects.
                    format: int64
                    type: integer
                  names:
                    description: Up to 50 names, sorted.
                    items:
                      type: string
                    type: array
                required:
                - count
                type: object
            type: object
          taintSeed:
            description: Whether to reserve the selected Seeds. Requires the verb `taint-seeds`.
            nullable: true
            type: boolean
        type: object
    served: true
    storage: true
    subresources:
      status: {}
