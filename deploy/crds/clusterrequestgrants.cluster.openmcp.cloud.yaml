apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterrequestgrants.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ClusterRequestGrant
    plural: clusterrequestgrants
    shortNames:
    - cgrant
    singular: clusterrequestgrant
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.clusterRef.namespace
      name: Cluster-Namespace
      type: string
    - jsonPath: .spec.prefix
      name: Prefix
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ClusterRequestGrant binds the ClusterRequest with the same name to a Cluster. It is valid only while the Cluster lists the request in spec.tenants.
        properties:
          spec:
            description: The binding of the request to a Cluster. Immutable.
            properties:
              clusterRef:
                description: The Cluster that the request is bound to.
                properties:
                  name:
                    description: Name of the Cluster.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: Namespace of the Cluster.
                    maxLength: 63
                    minLength: 1
                    type: string
                  uid:
                    description: UID of the Cluster.
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - name
                - namespace
                - uid
                type: object
              prefix:
                default: ""
                description: The tenant's prefix for the names of cluster-scoped objects. Unique within the Cluster, and empty on a dedicated Cluster.
                maxLength: 20
                type: string
              requestUID:
                description: UID of the ClusterRequest.
                maxLength: 64
                minLength: 1
                type: string
              resolved:
                description: The request merged with its Purposes at the time it was granted.
                properties:
                  dedicated:
                    description: Whether the Cluster is dedicated to the request.
                    type: boolean
                  deletionPolicy:
                    default: WhenIdle
                    description: Whether the Cluster is deleted when idle.
                    enum:
                    - WhenIdle
                    - Retain
                    type: string
                  idleGrace:
                    default: ""
                    description: How long the Cluster is kept while idle, as a Go duration.
                    maxLength: 64
                    type: string
                  purposes:
                    description: Names of the Purposes, in the request's order.
                    items:
                      type: string
                    maxItems: 16
                    type: array
                  traits:
                    default: []
                    description: Deduplicated traits and trait expressions.
                    items:
                      description: A trait or an expression after aggregation.
                      properties:
                        expression:
                          description: The trait expression, if the entry is not a single trait.
                          nullable: true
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
                        negated:
                          description: Whether the entry asks for the absence of the trait.
                          type: boolean
                        optional:
                          description: Whether the entry is preferred instead of required.
                          type: boolean
                        trait:
                          description: Canonical name of the trait.
                          maxLength: 253
                          nullable: true
                          type: string
                        weight:
                          description: Weight of an optional entry when candidates are ranked.
                          format: int32
                          type: integer
                      required:
                      - negated
                      - optional
                      - weight
                      type: object
                    maxItems: 1100
                    type: array
                  version:
                    default: ""
                    description: The requested Kubernetes version. Empty if none was specified.
                    maxLength: 64
                    type: string
                required:
                - dedicated
                - purposes
                type: object
            required:
            - clusterRef
            - requestUID
            - resolved
            type: object
          status:
            description: Observed state of the Grant. It is informational and can be rebuilt.
            nullable: true
            properties:
              phase:
                description: '`Bound` while the Cluster exists, and `Lost` afterwards.'
                enum:
                - Bound
                - Lost
                nullable: true
                type: string
              request:
                description: Copy of the granted request.
                nullable: true
                properties:
                  metadata:
                    description: Name and namespace of the request.
                    properties:
                      name:
                        description: Name of the request.
                        type: string
                      namespace:
                        description: Namespace of the request.
                        type: string
                    required:
                    - name
                    - namespace
                    type: object
                  spec:
                    description: The request's spec.
                    properties:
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
                    required:
                    - purposes
                    type: object
                required:
                - metadata
                - spec
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .spec.clusterRef.namespace
      name: Cluster-Namespace
      type: string
    - jsonPath: .spec.prefix
      name: Prefix
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: A ClusterRequestGrant binds the ClusterRequest with the same name to a Cluster. It is valid only while the Cluster lists the request in spec.tenants.
        properties:
          spec:
            description: The binding of the request to a Cluster. Immutable.
            properties:
              clusterRef:
                description: The Cluster that the request is bound to.
                properties:
                  name:
                    description: Name of the Cluster.
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    description: Namespace of the Cluster.
                    maxLength: 63
                    minLength: 1
                    type: string
                  uid:
                    description: UID of the Cluster.
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - name
                - namespace
                - uid
                type: object
              prefix:
                default: ""
                description: The tenant's prefix for the names of cluster-scoped objects. Unique within the Cluster, and empty on a dedicated Cluster.
                maxLength: 20
                type: string
              requestUID:
                description: UID of the ClusterRequest.
                maxLength: 64
                minLength: 1
                type: string
              resolved:
                description: The request merged with its Purposes at the time it was granted.
                properties:
                  dedicated:
                    description: Whether the Cluster is dedicated to the request.
                    type: boolean
                  deletionPolicy:
                    default: WhenIdle
                    description: Whether the Cluster is deleted when idle.
                    enum:
                    - WhenIdle
                    - Retain
                    type: string
                  idleGrace:
                    default: ""
                    description: How long the Cluster is kept while idle, as a Go duration.
                    maxLength: 64
                    type: string
                  purposes:
                    description: Names of the Purposes, in the request's order.
                    items:
                      type: string
                    maxItems: 16
                    type: array
                  traits:
                    default: []
                    description: Deduplicated traits and trait expressions.
                    items:
                      description: A trait or an expression after aggregation.
                      properties:
                        expression:
                          description: The trait expression, if the entry is not a single trait.
                          nullable: true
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
                        negated:
                          description: Whether the entry asks for the absence of the trait.
                          type: boolean
                        optional:
                          description: Whether the entry is preferred instead of required.
                          type: boolean
                        trait:
                          description: Canonical name of the trait.
                          maxLength: 253
                          nullable: true
                          type: string
                        weight:
                          description: Weight of an optional entry when candidates are ranked.
                          format: int32
                          type: integer
                      required:
                      - negated
                      - optional
                      - weight
                      type: object
                    maxItems: 1100
                    type: array
                  version:
                    default: ""
                    description: The requested Kubernetes version. Empty if none was specified.
                    maxLength: 64
                    type: string
                required:
                - dedicated
                - purposes
                type: object
            required:
            - clusterRef
            - requestUID
            - resolved
            type: object
          status:
            description: Observed state of the Grant. It is informational and can be rebuilt.
            nullable: true
            properties:
              phase:
                description: '`Bound` while the Cluster exists, and `Lost` afterwards.'
                enum:
                - Bound
                - Lost
                nullable: true
                type: string
              request:
                description: Copy of the granted request.
                nullable: true
                properties:
                  metadata:
                    description: Name and namespace of the request.
                    properties:
                      name:
                        description: Name of the request.
                        type: string
                      namespace:
                        description: Namespace of the request.
                        type: string
                    required:
                    - name
                    - namespace
                    type: object
                  spec:
                    description: The request's spec.
                    properties:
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
                    required:
                    - purposes
                    type: object
                required:
                - metadata
                - spec
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: false
    subresources:
      status: {}
