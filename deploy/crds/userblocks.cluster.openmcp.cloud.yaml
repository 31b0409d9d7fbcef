apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: userblocks.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    kind: UserBlock
    plural: userblocks
    singular: userblock
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.user
      name: User
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A UserBlock ends a person's access to the team that has its namespace, whatever their groups. In the namespace `allot-system`, it ends their access to the whole platform. Delete it to lift the block.
        properties:
          spec:
            description: The person who is blocked.
            properties:
              groups:
                description: The only groups that the user can have at the issuer. By default, they can have any. An external API server cannot refuse one user's reads, so there the people who have signed in replace these groups in a team's roles.
                items:
                  type: string
                maxItems: 500
                type: array
              user:
                description: 'The user''s name, as `allot whoami` shows it. The object''s name is derived from it: `user-`, and the first 20 hexadecimal digits of its SHA-256 digest.'
                maxLength: 512
                minLength: 1
                type: string
            required:
            - user
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
