apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    cluster.x-k8s.io/v1beta1: v1alpha4
    cluster.x-k8s.io/v1beta2: v1alpha4
  name: nestedcontrolplanes.controlplane.cluster.x-k8s.io
spec:
  group: controlplane.cluster.x-k8s.io
  names:
    categories:
    - capi
    - capn
    kind: NestedControlPlane
    plural: nestedcontrolplanes
    shortNames:
    - ncp
    singular: nestedcontrolplane
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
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
        description: A NestedControlPlane combines an etcd, an API server and a controller manager into a Kubernetes control plane. It owns these components and their certificates.
        properties:
          spec:
            description: The components and endpoint of a control plane.
            properties:
              apiserver:
                description: The NestedAPIServer, in the same namespace. Immutable once the control plane is initialized.
                nullable: true
                properties:
                  apiVersion:
                    description: API version of the referent.
                    type: string
                  fieldPath:
                    description: 'If referring to a piece of an object instead of an entire object, this string should contain a valid JSON/Go field access statement, such as desiredState.manifest.containers[2]. For example, if the object reference is to a container within a pod, this would take on a value like: "spec.containers{name}" (where "name" refers to the name of the container that triggered the event) or if no container name is specified "spec.containers[2]" (container with index 2 in this pod). This syntax is chosen only to have some well-defined way of referencing a part of an object.'
                    type: string
                  kind:
                    description: 'Kind of the referent. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds'
                    type: string
                  name:
                    description: 'Name of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                    type: string
                  namespace:
                    description: 'Namespace of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/namespaces/'
                    type: string
                  resourceVersion:
                    description: 'Specific resourceVersion to which this reference is made, if any. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#concurrency-control-and-consistency'
                    type: string
                  uid:
                    description: 'UID of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#uids'
                    type: string
                type: object
              controlPlaneEndpoint:
                description: The address in the kubeconfig and the serving certificate. Defaults to the runtime's own endpoint.
                nullable: true
                properties:
                  host:
                    description: DNS name or IP address.
                    maxLength: 253
                    minLength: 1
                    type: string
                  port:
                    description: TCP port.
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    type: integer
                required:
                - host
                - port
                type: object
              controllerManager:
                description: The NestedControllerManager, in the same namespace. Immutable once the control plane is initialized.
                nullable: true
                properties:
                  apiVersion:
                    description: API version of the referent.
                    type: string
                  fieldPath:
                    description: 'If referring to a piece of an object instead of an entire object, this string should contain a valid JSON/Go field access statement, such as desiredState.manifest.containers[2]. For example, if the object reference is to a container within a pod, this would take on a value like: "spec.containers{name}" (where "name" refers to the name of the container that triggered the event) or if no container name is specified "spec.containers[2]" (container with index 2 in this pod). This syntax is chosen only to have some well-defined way of referencing a part of an object.'
                    type: string
                  kind:
                    description: 'Kind of the referent. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds'
                    type: string
                  name:
                    description: 'Name of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                    type: string
                  namespace:
                    description: 'Namespace of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/namespaces/'
                    type: string
                  resourceVersion:
                    description: 'Specific resourceVersion to which this reference is made, if any. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#concurrency-control-and-consistency'
                    type: string
                  uid:
                    description: 'UID of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#uids'
                    type: string
                type: object
              etcd:
                description: The NestedEtcd, in the same namespace. Immutable once the control plane is initialized.
                nullable: true
                properties:
                  apiVersion:
                    description: API version of the referent.
                    type: string
                  fieldPath:
                    description: 'If referring to a piece of an object instead of an entire object, this string should contain a valid JSON/Go field access statement, such as desiredState.manifest.containers[2]. For example, if the object reference is to a container within a pod, this would take on a value like: "spec.containers{name}" (where "name" refers to the name of the container that triggered the event) or if no container name is specified "spec.containers[2]" (container with index 2 in this pod). This syntax is chosen only to have some well-defined way of referencing a part of an object.'
                    type: string
                  kind:
                    description: 'Kind of the referent. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds'
                    type: string
                  name:
                    description: 'Name of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names'
                    type: string
                  namespace:
                    description: 'Namespace of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/namespaces/'
                    type: string
                  resourceVersion:
                    description: 'Specific resourceVersion to which this reference is made, if any. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#concurrency-control-and-consistency'
                    type: string
                  uid:
                    description: 'UID of the referent. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#uids'
                    type: string
                type: object
            type: object
          status:
            description: The observed state of a control plane.
            nullable: true
            properties:
              components:
                description: The components that the control plane owns.
                items:
                  description: A component and what it runs.
                  properties:
                    kind:
                      description: Kind of the component.
                      type: string
                    name:
                      description: Name of the component.
                      type: string
                    program:
                      description: The running program, such as `kube-apiserver 1.36.3` or `logical`.
                      nullable: true
                      type: string
                    version:
                      description: The running version.
                      nullable: true
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                type: array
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
              externalManagedControlPlane:
                description: Always true. It tells Cluster API that the control plane has no Machines or Nodes.
                type: boolean
              healthy:
                description: Same as `ready`.
                nullable: true
                type: boolean
              initialization:
                description: The form of `initialized` in Cluster API's v1beta2 contract.
                nullable: true
                properties:
                  controlPlaneInitialized:
                    description: Same as `status.initialized`.
                    type: boolean
                type: object
              initialized:
                description: Whether the control plane has accepted requests. Never reverts to false.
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
              versions:
                description: The form of `version` in Cluster API's v1beta2 contract.
                items:
                  properties:
                    version:
                      description: The version, with a leading `v`.
                      type: string
                  required:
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
