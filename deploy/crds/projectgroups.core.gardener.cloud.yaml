apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: projectgroups.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: ProjectGroup
    plural: projectgroups
    singular: projectgroup
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.namespace
      name: Namespace
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .spec.owner.name
      name: Owner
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
        description: A ProjectGroup applies the SeedBindings in its namespace to all of its Projects.
        properties:
          spec:
            description: The namespace, members and projects of a group.
            properties:
              allowedProjects:
                description: Names of the Projects that may join. If unset, all may. A change requires the verb `taint-seeds`.
                items:
                  type: string
                maxItems: 1500
                nullable: true
                type: array
              createdBy:
                description: The creator. Admission sets it.
                nullable: true
                properties:
                  apiGroup:
                    description: '`rbac.authorization.k8s.io` for users and groups. It can be omitted.'
                    nullable: true
                    type: string
                  kind:
                    description: '`User`, `Group` or `ServiceAccount`.'
                    type: string
                  name:
                    description: Name of the subject.
                    maxLength: 512
                    type: string
                  namespace:
                    description: Namespace of a ServiceAccount.
                    nullable: true
                    type: string
                type: object
              description:
                description: A description for people.
                maxLength: 4096
                nullable: true
                type: string
              members:
                description: The members and their roles.
                items:
                  description: A subject and its roles.
                  properties:
                    apiGroup:
                      description: '`rbac.authorization.k8s.io` for users and groups. It can be omitted.'
                      nullable: true
                      type: string
                    kind:
                      description: '`User`, `Group` or `ServiceAccount`.'
                      type: string
                    name:
                      description: Name of the subject.
                      maxLength: 512
                      type: string
                    namespace:
                      description: Namespace of a ServiceAccount.
                      nullable: true
                      type: string
                    role:
                      description: '`owner`, `admin`, `viewer`, `project-group-assigner` or, in a Project, `creator` or `uam`.'
                      nullable: true
                      type: string
                    roles:
                      description: Additional roles.
                      items:
                        type: string
                      maxItems: 16
                      type: array
                  type: object
                maxItems: 500
                type: array
              namespace:
                description: The namespace. It must start with `gardenprojectgroup-` and defaults to `gardenprojectgroup-<name>`. Immutable.
                nullable: true
                type: string
              owner:
                description: The owner. Defaults to the first member with the role `owner`, or else to the creator.
                nullable: true
                properties:
                  apiGroup:
                    description: '`rbac.authorization.k8s.io` for users and groups. It can be omitted.'
                    nullable: true
                    type: string
                  kind:
                    description: '`User`, `Group` or `ServiceAccount`.'
                    type: string
                  name:
                    description: Name of the subject.
                    maxLength: 512
                    type: string
                  namespace:
                    description: Namespace of a ServiceAccount.
                    nullable: true
                    type: string
                type: object
              projects:
                description: Names of the Projects. A change requires the role `project-group-assigner` in the group and in the project.
                items:
                  type: string
                maxItems: 1500
                type: array
            type: object
          status:
            description: The observed state of a group.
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
              observedGeneration:
                description: The generation that this status describes.
                format: int64
                nullable: true
                type: integer
              phase:
                description: '`Pending`, `Ready` or `Terminating`.'
                nullable: true
                type: string
              projects:
                description: The current projects, and those that left because they were deleted.
                items:
                  description: The state of one project in a group.
                  properties:
                    name:
                      description: Name of the Project.
                      type: string
                    state:
                      description: '`Ready`, `Pending` or `Gone`.'
                      type: string
                    uid:
                      description: UID of the Project.
                      type: string
                  required:
                  - name
                  - state
                  - uid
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
