apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nodepools.controlplane.cluster.x-k8s.io
spec:
  group: controlplane.cluster.x-k8s.io
  names:
    categories:
    - capi
    - capn
    kind: NodePool
    plural: nodepools
    shortNames:
    - npool
    singular: nodepool
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.controlPlane
      name: Control plane
      type: string
    - jsonPath: .spec.replicas
      name: Desired
      type: integer
    - jsonPath: .status.replicas
      name: Joined
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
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
        description: A NodePool is a group of worker nodes. The first pool makes its NestedControlPlane joinable.
        properties:
          spec:
            description: The desired state of a pool.
            properties:
              addOns:
                description: The cluster's add-ons. All pools of a control plane that set this must agree.
                nullable: true
                properties:
                  disabled:
                    description: The add-ons that you provide yourself, or do not want.
                    items:
                      type: string
                    maxItems: 16
                    type: array
                  enabled:
                    description: 'The optional add-ons of local nodes: `volumes`, `network-policies`, `metrics`, `ingress`, `load-balancers` and `registry`. Unless a ProviderConfig lists some, its new pools get all except `registry`.'
                    items:
                      type: string
                    maxItems: 16
                    type: array
                  images:
                    additionalProperties:
                      type: string
                    description: Images that replace the upstream ones, by add-on.
                    type: object
                type: object
              controlPlane:
                description: Name of the NestedControlPlane in the same namespace. It is immutable.
                maxLength: 253
                minLength: 1
                type: string
              labels:
                additionalProperties:
                  type: string
                description: Labels of each Node.
                type: object
              machine:
                description: The values of the placeholders in `source.clusterAPI.machineFields`. A change replaces the machines.
                nullable: true
                properties:
                  imageName:
                    description: Name of the image, for `${IMAGE_NAME}` and `${IMAGE_ID}`.
                    nullable: true
                    type: string
                  imageVersion:
                    description: Version of the image, for `${IMAGE_VERSION}` and `${IMAGE_ID}`.
                    nullable: true
                    type: string
                  type:
                    description: The machine type, for `${MACHINE_TYPE}`.
                    nullable: true
                    type: string
                  volumeSize:
                    description: Size of the root volume, such as `50Gi`. `${VOLUME_SIZE_GIB}` rounds it up to whole GiB.
                    nullable: true
                    type: string
                  volumeType:
                    description: Type of the root volume, for `${VOLUME_TYPE}`.
                    nullable: true
                    type: string
                type: object
              network:
                description: The cluster's network. All pools of a control plane that set a field must agree.
                nullable: true
                properties:
                  address:
                    description: The IPv4 address or DNS name at which nodes reach the control plane. The process runtime needs it unless the nodes are local. The kubernetes runtime defaults to the address of the API server's Service.
                    maxLength: 253
                    nullable: true
                    type: string
                  ingressPort:
                    description: The port of 127.0.0.1 on which the add-on `ingress` serves HTTP. HTTPS has the next one. Defaults to the first free pair from 7080.
                    format: int32
                    maximum: 65534.0
                    minimum: 1024.0
                    nullable: true
                    type: integer
                  listenAddress:
                    description: The IPv4 address on which the process runtime listens, if `address` is forwarded to it. Defaults to `address`.
                    maxLength: 64
                    nullable: true
                    type: string
                  podCIDR:
                    description: The IPv4 range of Pods, from which each node gets a /24. It is immutable. Defaults to the range of the Cluster API Cluster, or else `10.244.0.0/16`, and for local nodes to a range that the machine does not route.
                    maxLength: 64
                    nullable: true
                    type: string
                  registryPort:
                    description: The port of `localhost` at which the add-on `registry` serves, on the machine and on the nodes. Defaults to 5001.
                    format: int32
                    maximum: 65535.0
                    minimum: 1024.0
                    nullable: true
                    type: integer
                  tunnel:
                    description: Whether the API server reaches kubelets and webhooks through konnectivity. Defaults to true, unless the nodes are local.
                    nullable: true
                    type: boolean
                type: object
              replicas:
                description: Number of nodes. Defaults to 1. A manual pool is ready with this many, and accepts more.
                format: int32
                maximum: 250.0
                minimum: 0.0
                nullable: true
                type: integer
              source:
                description: Where the machines come from. Set exactly one field. The choice is immutable.
                properties:
                  clusterAPI:
                    description: A MachineDeployment of the Cluster API Cluster that owns the control plane.
                    nullable: true
                    properties:
                      bootstrapTemplate:
                        description: Name of a KubeadmConfigTemplate. By default, the pool creates a minimal one.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      clusterTemplate:
                        description: The template of the infrastructure cluster, if the provider needs one. It requires `templateNamespace`.
                        nullable: true
                        properties:
                          apiGroup:
                            description: API group without a version, such as `infrastructure.cluster.x-k8s.io`.
                            type: string
                          kind:
                            description: Kind, such as `AWSMachineTemplate` or `AWSClusterTemplate`.
                            type: string
                          name:
                            description: Name of the template.
                            type: string
                        required:
                        - apiGroup
                        - kind
                        - name
                        type: object
                      images:
                        description: The values of `${IMAGE_ID}`. A pool gets the first entry that matches it.
                        items:
                          description: The ID that an infrastructure provider has for a machine image.
                          properties:
                            id:
                              description: The provider's ID, such as that of an AMI.
                              maxLength: 1024
                              minLength: 1
                              type: string
                            kubernetesVersion:
                              description: Version of the kubelet in the image, such as `1.36.3`. By default, the entry matches every version.
                              maxLength: 64
                              nullable: true
                              type: string
                            machineTypes:
                              description: The machine types that can run the image, such as those of one architecture. By default, all can.
                              items:
                                type: string
                              type: array
                            name:
                              description: Name of the image.
                              maxLength: 253
                              minLength: 1
                              type: string
                            version:
                              description: Version of the image, exactly as a pool names it. An entry without one matches the pools that name none.
                              maxLength: 253
                              minLength: 1
                              nullable: true
                              type: string
                          required:
                          - id
                          - name
                          type: object
                        maxItems: 1000
                        type: array
                      infrastructureRef:
                        description: The infrastructure provider's machine template.
                        properties:
                          apiGroup:
                            description: API group without a version, such as `infrastructure.cluster.x-k8s.io`.
                            type: string
                          kind:
                            description: Kind, such as `AWSMachineTemplate` or `AWSClusterTemplate`.
                            type: string
                          name:
                            description: Name of the template.
                            type: string
                        required:
                        - apiGroup
                        - kind
                        - name
                        type: object
                      machineFields:
                        additionalProperties:
                          type: string
                        description: The fields that get a pool's values in its copy of the machine template. A key is a path below `spec.template.spec`, such as `rootVolume.size`. A value is text with the placeholders `${MACHINE_TYPE}`, `${IMAGE_NAME}`, `${IMAGE_VERSION}`, `${IMAGE_ID}`, `${VOLUME_TYPE}`, `${VOLUME_SIZE_GIB}`, `${CLUSTER_NAME}` and `${KUBERNETES_VERSION}`. It requires `templateNamespace`.
                        type: object
                      templateNamespace:
                        description: The namespace of the templates. If set, the platform copies them, and creates and deletes the Cluster API Cluster. Otherwise, you create the templates and that Cluster in the pool's namespace.
                        maxLength: 63
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - infrastructureRef
                    type: object
                  local:
                    description: Linux namespaces on the platform's machine. The cluster's administrators can act as the platform's user there.
                    nullable: true
                    properties:
                      disablePodNetwork:
                        description: If true, the nodes get no Pod network, so that you can install your own. It is immutable.
                        type: boolean
                      machineFirewall:
                        description: If set, Pods cannot connect to the machine's own addresses, whatever the NetworkPolicies allow. The platform sets it for an owner's host that has withdrawn the freedom `machine`.
                        nullable: true
                        properties:
                          allowedPorts:
                            description: TCP ports that stay open at every address.
                            items:
                              format: int32
                              maximum: 65535.0
                              minimum: 1.0
                              type: integer
                            maxItems: 64
                            type: array
                          allowedRanges:
                            description: IPv4 CIDRs in which every port stays open.
                            items:
                              maxLength: 64
                              minLength: 1
                              type: string
                            maxItems: 256
                            type: array
                        type: object
                      mounts:
                        description: Directories of the platform's machine that the nodes have. A change restarts no node.
                        items:
                          description: A directory of the platform's machine that `hostPath` volumes can use.
                          properties:
                            directory:
                              description: The absolute path of the directory on the machine.
                              maxLength: 4096
                              minLength: 1
                              type: string
                            path:
                              description: The absolute path under which a `hostPath` volume finds the directory.
                              maxLength: 4096
                              minLength: 1
                              type: string
                            readOnly:
                              description: If true, Pods cannot change the directory.
                              type: boolean
                          required:
                          - directory
                          - path
                          type: object
                        maxItems: 256
                        type: array
                      publishNodePorts:
                        description: If true, the cluster's node ports answer on the machine's loopback address.
                        type: boolean
                      reachMachine:
                        description: If true, nodes and Pods reach the machine's TCP servers, including those on its loopback address, under the name `host.allot.internal`.
                        type: boolean
                    type: object
                  manual:
                    description: Machines that you join with the command from `allot node join-command`.
                    nullable: true
                    type: object
                type: object
              taints:
                description: Taints of each Node.
                items:
                  description: A taint of a Node.
                  properties:
                    effect:
                      description: '`NoSchedule`, `PreferNoSchedule` or `NoExecute`.'
                      type: string
                    key:
                      description: The taint's key.
                      type: string
                    value:
                      description: The taint's value.
                      nullable: true
                      type: string
                  required:
                  - effect
                  - key
                  type: object
                maxItems: 64
                type: array
              version:
                description: Version of the kubelet, such as `1.36.3`. By default, the pool follows the API server.
                maxLength: 64
                nullable: true
                type: string
            required:
            - controlPlane
            - source
            type: object
          status:
            description: The observed state of a pool.
            nullable: true
            properties:
              conditions:
                description: '`Ready`, `UpToDate` and `AddOnsReady`, and further conditions that depend on the source.'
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
              readyReplicas:
                description: Number of nodes that are ready.
                format: int32
                type: integer
              replicas:
                description: Number of nodes that have joined.
                format: int32
                type: integer
              version:
                description: The oldest kubelet version among the nodes.
                nullable: true
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
