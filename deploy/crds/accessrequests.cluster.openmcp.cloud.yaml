apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accessrequests.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: AccessRequest
    plural: accessrequests
    shortNames:
    - areq
    singular: accessrequest
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.requestRef.name
      name: Request
      type: string
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .status.access.secretRef.name
      name: Secret
      type: string
    - jsonPath: .status.access.notAfter
      name: Not-After
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An AccessRequest requests specific permissions on a Cluster. When it is granted, a Secret in its namespace contains a kubeconfig.
        properties:
          spec:
            description: The target cluster and the requested permissions.
            properties:
              clusterRef:
                description: The Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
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
              permissions:
                default: []
                description: Requested permissions. The identity receives exactly these, and those of `roleRefs`.
                items:
                  description: RBAC rules for one namespace or for the entire cluster.
                  properties:
                    namespace:
                      description: Namespace in which the rules apply, as a Role. If unset, they apply cluster-wide, as a ClusterRole.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    rules:
                      default: []
                      description: RBAC rules, in the format of a Role or ClusterRole.
                      items:
                        description: PolicyRule holds information that describes a policy rule, but does not contain information about who the rule applies to or which namespace the rule applies to.
                        properties:
                          apiGroups:
                            description: APIGroups is the name of the APIGroup that contains the resources.  If multiple API groups are specified, any action requested against one of the enumerated resources in any API group will be allowed. "" represents the core API group and "*" represents all API groups.
                            items:
                              type: string
                            type: array
                          nonResourceURLs:
                            description: NonResourceURLs is a set of partial urls that a user should have access to.  *s are allowed, but only as the full, final step in the path Since non-resource URLs are not namespaced, this field is only applicable for ClusterRoles referenced from a ClusterRoleBinding. Rules can either apply to API resources (such as "pods" or "secrets") or non-resource URL paths (such as "/api"),  but not both.
                            items:
                              type: string
                            type: array
                          resourceNames:
                            description: ResourceNames is an optional white list of names that the rule applies to.  An empty set means that everything is allowed.
                            items:
                              type: string
                            type: array
                          resources:
                            description: Resources is a list of resources this rule applies to. '*' represents all resources.
                            items:
                              type: string
                            type: array
                          verbs:
                            description: Verbs is a list of Verbs that apply to ALL the ResourceKinds contained in this rule. '*' represents all verbs.
                            items:
                              type: string
                            type: array
                        required:
                        - verbs
                        type: object
                      maxItems: 64
                      type: array
                  type: object
                maxItems: 64
                type: array
              requestRef:
                description: The ClusterRequest whose Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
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
              requestedBy:
                description: The user who created the request. Admission sets this field and overwrites any submitted value.
                nullable: true
                properties:
                  groups:
                    description: Groups that the user belongs to.
                    items:
                      type: string
                    maxItems: 1024
                    type: array
                  uid:
                    description: UID of the user, if the authenticator provides one.
                    maxLength: 1024
                    type: string
                  username:
                    default: ""
                    description: Name of the user.
                    maxLength: 1024
                    type: string
                type: object
              roleRefs:
                description: Roles in the target cluster to bind by name, so that their later changes apply. A role can gain any permission, so this needs a dedicated Cluster whose permission ceilings allow everything.
                items:
                  description: A role in the target cluster that an AccessRequest binds by name.
                  properties:
                    kind:
                      description: '`Role` or `ClusterRole`.'
                      enum:
                      - Role
                      - ClusterRole
                      type: string
                    name:
                      description: Name of the role. It need not exist yet.
                      maxLength: 253
                      minLength: 1
                      type: string
                    namespace:
                      description: Namespace in which the role applies. A Role needs one. Without it, a ClusterRole applies cluster-wide.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                maxItems: 64
                type: array
              secretFormat:
                description: 'The GitOps tool that reads a Secret: `ArgoCD` or `Flux`.'
                enum:
                - ArgoCD
                - Flux
                nullable: true
                type: string
              subject:
                description: 'The person or group that gets the access, in a logical or virtual cluster. There is then no Secret: each person exchanges their login for a token with their own name. It cannot be changed.'
                nullable: true
                properties:
                  kind:
                    description: '`User` or `Group`.'
                    enum:
                    - User
                    - Group
                    type: string
                  name:
                    description: The name, as `allot whoami` shows it.
                    maxLength: 512
                    minLength: 1
                    type: string
                required:
                - kind
                - name
                type: object
              ttl:
                description: Lifetime of the access from the time it is granted, as a Go duration such as `8h`. If unset, access does not expire.
                maxLength: 64
                nullable: true
                type: string
              type:
                description: 'Type of credential: a ServiceAccount token (`Token`, the default) or an OpenID Connect login (`OIDC`).'
                enum:
                - Token
                - OIDC
                nullable: true
                type: string
              wakesOnWrite:
                description: Whether a write with this access wakes a virtual cluster that sleeps until a visit, and keeps it awake. Defaults to true if `secretFormat` is `ArgoCD`, because its syncs wait for healthy Pods, and otherwise to false.
                nullable: true
                type: boolean
            type: object
          status:
            description: Observed state of the AccessRequest.
            nullable: true
            properties:
              access:
                description: Location and lifetime of the credentials.
                nullable: true
                properties:
                  clusterUID:
                    description: UID of the Cluster.
                    type: string
                  notAfter:
                    description: Time at which the current token or `spec.ttl` expires, whichever is earlier.
                    format: date-time
                    nullable: true
                    type: string
                  renewAfter:
                    description: Time after which the token is renewed.
                    format: date-time
                    nullable: true
                    type: string
                  secretRef:
                    description: The Secret in this namespace that contains the credentials.
                    properties:
                      name:
                        description: Name of the Secret.
                        type: string
                    required:
                    - name
                    type: object
                  type:
                    description: The type of credential.
                    enum:
                    - Token
                    - OIDC
                    type: string
                required:
                - clusterUID
                - secretRef
                - type
                type: object
              conditions:
                description: Conditions. `Ready` reports whether the access currently works.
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
                description: Human-readable explanation of the decision.
                type: string
              observedGeneration:
                description: The `metadata.generation` that this status is based on. Updated after the target cluster has accepted all changes.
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
  - additionalPrinterColumns:
    - jsonPath: .spec.requestRef.name
      name: Request
      type: string
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.status
      name: Status
      type: string
    - jsonPath: .status.reason
      name: Reason
      type: string
    - jsonPath: .status.access.secretRef.name
      name: Secret
      type: string
    - jsonPath: .status.access.notAfter
      name: Not-After
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: An AccessRequest requests specific permissions on a Cluster. When it is granted, a Secret in its namespace contains a kubeconfig.
        properties:
          spec:
            description: The target cluster and the requested permissions.
            properties:
              clusterRef:
                description: The Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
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
              permissions:
                default: []
                description: Requested permissions. The identity receives exactly these, and those of `roleRefs`.
                items:
                  description: RBAC rules for one namespace or for the entire cluster.
                  properties:
                    namespace:
                      description: Namespace in which the rules apply, as a Role. If unset, they apply cluster-wide, as a ClusterRole.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    rules:
                      default: []
                      description: RBAC rules, in the format of a Role or ClusterRole.
                      items:
                        description: PolicyRule holds information that describes a policy rule, but does not contain information about who the rule applies to or which namespace the rule applies to.
                        properties:
                          apiGroups:
                            description: APIGroups is the name of the APIGroup that contains the resources.  If multiple API groups are specified, any action requested against one of the enumerated resources in any API group will be allowed. "" represents the core API group and "*" represents all API groups.
                            items:
                              type: string
                            type: array
                          nonResourceURLs:
                            description: NonResourceURLs is a set of partial urls that a user should have access to.  *s are allowed, but only as the full, final step in the path Since non-resource URLs are not namespaced, this field is only applicable for ClusterRoles referenced from a ClusterRoleBinding. Rules can either apply to API resources (such as "pods" or "secrets") or non-resource URL paths (such as "/api"),  but not both.
                            items:
                              type: string
                            type: array
                          resourceNames:
                            description: ResourceNames is an optional white list of names that the rule applies to.  An empty set means that everything is allowed.
                            items:
                              type: string
                            type: array
                          resources:
                            description: Resources is a list of resources this rule applies to. '*' represents all resources.
                            items:
                              type: string
                            type: array
                          verbs:
                            description: Verbs is a list of Verbs that apply to ALL the ResourceKinds contained in this rule. '*' represents all verbs.
                            items:
                              type: string
                            type: array
                        required:
                        - verbs
                        type: object
                      maxItems: 64
                      type: array
                  type: object
                maxItems: 64
                type: array
              requestRef:
                description: The ClusterRequest whose Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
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
              requestedBy:
                description: The user who created the request. Admission sets this field and overwrites any submitted value.
                nullable: true
                properties:
                  groups:
                    description: Groups that the user belongs to.
                    items:
                      type: string
                    maxItems: 1024
                    type: array
                  uid:
                    description: UID of the user, if the authenticator provides one.
                    maxLength: 1024
                    type: string
                  username:
                    default: ""
                    description: Name of the user.
                    maxLength: 1024
                    type: string
                type: object
              roleRefs:
                description: Roles in the target cluster to bind by name, so that their later changes apply. A role can gain any permission, so this needs a dedicated Cluster whose permission ceilings allow everything.
                items:
                  description: A role in the target cluster that an AccessRequest binds by name.
                  properties:
                    kind:
                      description: '`Role` or `ClusterRole`.'
                      enum:
                      - Role
                      - ClusterRole
                      type: string
                    name:
                      description: Name of the role. It need not exist yet.
                      maxLength: 253
                      minLength: 1
                      type: string
                    namespace:
                      description: Namespace in which the role applies. A Role needs one. Without it, a ClusterRole applies cluster-wide.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                maxItems: 64
                type: array
              secretFormat:
                description: 'The GitOps tool that reads a Secret: `ArgoCD` or `Flux`.'
                enum:
                - ArgoCD
                - Flux
                nullable: true
                type: string
              subject:
                description: 'The person or group that gets the access, in a logical or virtual cluster. There is then no Secret: each person exchanges their login for a token with their own name. It cannot be changed.'
                nullable: true
                properties:
                  kind:
                    description: '`User` or `Group`.'
                    enum:
                    - User
                    - Group
                    type: string
                  name:
                    description: The name, as `allot whoami` shows it.
                    maxLength: 512
                    minLength: 1
                    type: string
                required:
                - kind
                - name
                type: object
              ttl:
                description: Lifetime of the access from the time it is granted, as a Go duration such as `8h`. If unset, access does not expire.
                maxLength: 64
                nullable: true
                type: string
              type:
                description: 'Type of credential: a ServiceAccount token (`Token`, the default) or an OpenID Connect login (`OIDC`).'
                enum:
                - Token
                - OIDC
                nullable: true
                type: string
              wakesOnWrite:
                description: Whether a write with this access wakes a virtual cluster that sleeps until a visit, and keeps it awake. Defaults to true if `secretFormat` is `ArgoCD`, because its syncs wait for healthy Pods, and otherwise to false.
                nullable: true
                type: boolean
            type: object
          status:
            description: Observed state of the AccessRequest.
            nullable: true
            properties:
              access:
                description: Location and lifetime of the credentials.
                nullable: true
                properties:
                  clusterUID:
                    description: UID of the Cluster.
                    type: string
                  notAfter:
                    description: Time at which the current token or `spec.ttl` expires, whichever is earlier.
                    format: date-time
                    nullable: true
                    type: string
                  renewAfter:
                    description: Time after which the token is renewed.
                    format: date-time
                    nullable: true
                    type: string
                  secretRef:
                    description: The Secret in this namespace that contains the credentials.
                    properties:
                      name:
                        description: Name of the Secret.
                        type: string
                    required:
                    - name
                    type: object
                  type:
                    description: The type of credential.
                    enum:
                    - Token
                    - OIDC
                    type: string
                required:
                - clusterUID
                - secretRef
                - type
                type: object
              conditions:
                description: Conditions. `Ready` reports whether the access currently works.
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
                description: Human-readable explanation of the decision.
                type: string
              observedGeneration:
                description: The `metadata.generation` that this status is based on. Updated after the target cluster has accepted all changes.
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
    storage: false
    subresources:
      status: {}
