apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accesspolicies.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: AccessPolicy
    plural: accesspolicies
    shortNames:
    - apol
    singular: accesspolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: An AccessPolicy allows AccessRequests from other namespaces to access Clusters or ClusterRequests in its namespace, up to the listed permissions.
        properties:
          spec:
            description: The namespaces, targets and permissions that the policy allows.
            properties:
              from:
                default: []
                description: Namespaces whose AccessRequests are allowed. A namespace must match at least one entry.
                items:
                  description: A set of namespaces, selected by name or by labels.
                  properties:
                    namespace:
                      description: Name of a namespace. Mutually exclusive with `namespaceSelector`.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    namespaceSelector:
                      description: Selects namespaces by label. Mutually exclusive with `namespace`.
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
                  type: object
                maxItems: 64
                type: array
              names:
                description: Names of the Clusters or ClusterRequests that the policy applies to. If unset, it applies to all in its namespace.
                items:
                  type: string
                maxItems: 256
                nullable: true
                type: array
              permissions:
                default: []
                description: Maximum permissions that those AccessRequests can receive. An entry without a namespace applies cluster-wide.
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
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
