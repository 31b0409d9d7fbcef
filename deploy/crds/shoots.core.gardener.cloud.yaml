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
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A Shoot describes a cluster that uses the versions and infrastructure of a CloudProfile or PrivateCloudProfile.
        properties:
          spec:
            description: Desired state of the Shoot.
            properties:
              cloudProfile:
                description: Reference to the profile that the Shoot uses.
                nullable: true
                properties:
                  kind:
                    description: '`CloudProfile` (the default) or `PrivateCloudProfile`.'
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
                              description: CPU architecture. Defaults to `amd64`.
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
                                  description: Version of the image.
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
              region:
                description: Name of a region in the profile.
                maxLength: 253
                nullable: true
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
