apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clustersnapshots.cluster.openmcp.cloud
spec:
  group: cluster.openmcp.cloud
  names:
    categories:
    - openmcp
    kind: ClusterSnapshot
    plural: clustersnapshots
    shortNames:
    - csnap
    singular: clustersnapshot
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRequestRef.name
      name: Source
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.content.version
      name: Version
      type: string
    - jsonPath: .status.content.objects
      name: Objects
      type: integer
    - jsonPath: .status.content.bytes
      name: Bytes
      priority: 1
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A ClusterSnapshot holds the objects of a dedicated logical or virtual cluster at one revision, including its Secrets, and on request the content of its claims. It outlives its source. Copying it requires the verb `use`.
        properties:
          spec:
            description: The source of the snapshot. The spec is immutable.
            properties:
              clusterRequestRef:
                description: The granted ClusterRequest in the same namespace whose cluster is the source. With `fromFile`, it only records the name that the source had.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              fromFile:
                description: If true, the content comes from a snapshot file, which `allot create snapshot --from-file` uploads.
                type: boolean
              interruptJobs:
                description: If true, the source's Pods stop for `withVolumes` even while a Job runs, whose Pods then fail.
                type: boolean
              serial:
                description: Raise this number to replace the snapshot's objects with those that the source has now. The source can change in the same write. Copies get the earlier objects until the new ones are stored.
                format: int64
                minimum: 1.0
                nullable: true
                type: integer
              withVolumes:
                description: If true, the snapshot also holds the content of a virtual cluster's claims. The Pods that mount them stop meanwhile. If a claim has a volume, you must set this field, to true or to false.
                nullable: true
                type: boolean
            required:
            - clusterRequestRef
            type: object
          status:
            description: Observed state of the ClusterSnapshot.
            nullable: true
            properties:
              conditions:
                description: 'Conditions: `Ready`, which is true while new clusters can be copied from the snapshot, `Progressing` while its content is replaced, and `OutOfPolicy` if a location policy forbids the host that keeps its data.'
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
              content:
                description: Summary of the stored objects. It is set while the snapshot is ready.
                nullable: true
                properties:
                  bytes:
                    description: The size of the objects as JSON, in bytes.
                    format: int64
                    type: integer
                  claims:
                    description: How many of the objects are PersistentVolumeClaims.
                    format: int64
                    nullable: true
                    type: integer
                  clusterProviderRef:
                    description: The source's provider and profile. Copies prefer the same profile.
                    properties:
                      name:
                        description: Name of the ClusterProvider.
                        maxLength: 253
                        minLength: 1
                        type: string
                      profile:
                        description: Name of a profile that the provider publishes.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    - profile
                    type: object
                  dataID:
                    description: The ID of the stored objects, if it is not the snapshot's UID.
                    nullable: true
                    type: string
                  images:
                    additionalProperties:
                      type: string
                    description: The digest of each image that was loaded for the source, by the image's name. Copies run the same images.
                    type: object
                  objects:
                    description: The number of objects.
                    format: int64
                    type: integer
                  revision:
                    description: The resource version at which the source was read.
                    type: string
                  secrets:
                    description: How many of the objects are Secrets.
                    format: int64
                    type: integer
                  takenAt:
                    description: The time at which the source was read.
                    format: date-time
                    nullable: true
                    type: string
                  version:
                    description: The Kubernetes version of the source and its copies.
                    type: string
                  virtual:
                    description: Whether the source and its copies are virtual clusters. Otherwise they are logical clusters.
                    type: boolean
                  volumes:
                    description: The content of the claims. Without it, the claims of a copy are empty.
                    nullable: true
                    properties:
                      bytes:
                        description: The size of their files, in bytes.
                        format: int64
                        type: integer
                      claims:
                        description: The number of claims whose content the snapshot holds.
                        format: int64
                        type: integer
                      host:
                        description: The host that keeps the data.
                        type: string
                      reservedBytes:
                        description: The storage that the data reserves on the host, in bytes. It counts against the team's quota.
                        format: int64
                        type: integer
                    required:
                    - bytes
                    - claims
                    - host
                    - reservedBytes
                    type: object
                required:
                - bytes
                - clusterProviderRef
                - objects
                - revision
                - secrets
                - version
                - virtual
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
