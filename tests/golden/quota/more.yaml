scenarios:
  - name: compute
    area: quota
    why: "Init containers, sidecars, pod-level and extended resources count. Ended Pods do not."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: q}
            spec:
              hard: {cpu: "2", limits.memory: "1Gi", requests.example.com/gpu: "1", pods: "5", count/pods: "5"}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['cpu']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used: {count/pods: "0", cpu: "0", limits.memory: "0", pods: "0", requests.example.com/gpu: "0"}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers: [{name: c, image: i, resources: {requests: {cpu: "200m"}, limits: {memory: "256Mi"}}}]
              initContainers:
                - name: side
                  image: i
                  resources: {requests: {cpu: "100m"}, limits: {memory: "128Mi"}}
                  restartPolicy: Always
                - {name: init, image: i, resources: {requests: {cpu: "1"}, limits: {memory: "64Mi"}}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['pods']": "1"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used:
              count/pods: "1"
              cpu: "1100m"
              limits.memory: "384Mi"
              pods: "1"
              requests.example.com/gpu: "0"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: b}
            spec:
              containers:
                - name: c
                  image: i
                  resources: {requests: {cpu: "1"}, limits: {memory: "1Gi", example.com/gpu: "2"}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"b\" is forbidden: exceeded quota: q, requested: cpu=1,limits.memory=1Gi,requests.example.com/gpu=2, used: cpu=1100m,limits.memory=384Mi,requests.example.com/gpu=0, limited: cpu=2,limits.memory=1Gi,requests.example.com/gpu=1"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: b}
            spec: {containers: [{name: "y", image: i}, {name: x, image: i, resources: {requests: {cpu: "1"}}}]}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"b\" is forbidden: failed quota: q: must specify cpu for: y; limits.memory for: x,y"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: b}
            spec:
              containers: [{name: c, image: i}]
              resources: {requests: {cpu: "500m"}, limits: {memory: "128Mi"}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['pods']": "2"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used:
              count/pods: "2"
              cpu: "1600m"
              limits.memory: "512Mi"
              pods: "2"
              requests.example.com/gpu: "0"
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/pods/a/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {phase: Succeeded}}
        select: [$.message]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['pods']": "1"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used:
              count/pods: "2"
              cpu: "500m"
              limits.memory: "128Mi"
              pods: "1"
              requests.example.com/gpu: "0"

  - name: resize
    area: quota
    why: "A resize is charged for its growth and checked against LimitRanges."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/limitranges"
          body: {metadata: {name: l}, spec: {limits: [{type: Container, max: {cpu: "3"}}]}}
        setup: true
        expect: {status: 201}
      - do: {sleep: 1}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body: {metadata: {name: q}, spec: {hard: {requests.cpu: "1"}}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['requests.cpu']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {requests.cpu: "0"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec: {containers: [{name: c, image: i, resources: {requests: {cpu: "500m"}, limits: {cpu: "2"}}}]}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/pods/a/resize"
          headers: {Content-Type: "application/strategic-merge-patch+json"}
          body: {spec: {containers: [{name: c, resources: {requests: {cpu: "1500m"}}}]}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"a\" is forbidden: exceeded quota: q, requested: requests.cpu=1, used: requests.cpu=500m, limited: requests.cpu=1"
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/pods/a/resize"
          headers: {Content-Type: "application/strategic-merge-patch+json"}
          body: {spec: {containers: [{name: c, resources: {limits: {cpu: "4"}}}]}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select: {$.message: "pods \"a\" is forbidden: maximum cpu usage per Container is 3, but limit is 4"}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/pods/a/resize"
          headers: {Content-Type: "application/strategic-merge-patch+json"}
          body: {spec: {containers: [{name: c, resources: {requests: {cpu: "1"}}}]}}
        select: [$.message]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['requests.cpu']": "1"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {requests.cpu: "1"}}

  - name: scopes
    area: quota
    why: "A quota counts only the Pods that its scopes select, and an update can move a Pod into a scope."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body: {metadata: {name: best-effort}, spec: {hard: {pods: "1"}, scopes: [BestEffort]}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/best-effort"}
        until: {"$.status.used['pods']": "0"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "0"}}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body: {metadata: {name: deadline}, spec: {hard: {pods: "0"}, scopes: [Terminating]}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/deadline"}
        until: {"$.status.used['pods']": "0"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "0"}}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: critical}
            spec:
              hard: {pods: "0"}
              scopeSelector:
                matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-node-critical]}]
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/critical"}
        until: {"$.status.used['pods']": "0"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "0"}}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: ordinary}
            spec:
              hard: {pods: "9"}
              scopeSelector:
                matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [system-cluster-critical]}]
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/ordinary"}
        until: {"$.status.used['pods']": "0"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "0"}}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: affinity}
            spec:
              hard: {pods: "0"}
              scopeSelector: {matchExpressions: [{scopeName: CrossNamespacePodAffinity, operator: Exists}]}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/affinity"}
        until: {"$.status.used['pods']": "0"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "0"}}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body: {metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body: {metadata: {name: b}, spec: {containers: [{name: c, image: i}]}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"b\" is forbidden: exceeded quota: best-effort, requested: pods=1, used: pods=1, limited: pods=1"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body: {metadata: {name: b}, spec: {containers: [{name: c, image: i, resources: {requests: {cpu: "1"}}}]}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/pods/b"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {activeDeadlineSeconds: 5}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"b\" is forbidden: exceeded quota: deadline, requested: pods=1, used: pods=0, limited: pods=0"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: c}
            spec:
              containers: [{name: c, image: i, resources: {requests: {cpu: "1"}}}]
              priorityClassName: system-node-critical
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"c\" is forbidden: exceeded quota: critical, requested: pods=1, used: pods=0, limited: pods=0"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: c}
            spec:
              containers: [{name: c, image: i, resources: {requests: {cpu: "1"}}}]
              priorityClassName: system-cluster-critical
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: d}
            spec:
              containers: [{name: c, image: i, resources: {requests: {cpu: "1"}}}]
              affinity:
                podAntiAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: k, namespaceSelector: {}}]
        select: [$.message]
        expect:
          status: 403
          headers:
            Content-Type: application/json
            Warning:
              - "299 - \"spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector: a null labelSelector results in matching no pod\""
          select:
            $.message: "pods \"d\" is forbidden: exceeded quota: affinity, requested: pods=1, used: pods=0, limited: pods=0"
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/ordinary"}
        until: {"$.status.used['pods']": "2"}
        select: [$.status.used]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status.used: {pods: "2"}}}

  - name: services
    area: quota
    why: "Node ports and load balancers count, also when an update adds them."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: q}
            spec: {hard: {services: "5", services.nodeports: "2", services.loadbalancers: "1"}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['services']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {services: "0", services.loadbalancers: "0", services.nodeports: "0"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/services"
          body:
            metadata: {name: a}
            spec: {type: NodePort, ports: [{name: p0, port: 1}, {name: p1, port: 2}, {name: p2, port: 3}]}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "services \"a\" is forbidden: exceeded quota: q, requested: services.nodeports=3, used: services.nodeports=0, limited: services.nodeports=2"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/services"
          body: {metadata: {name: a}, spec: {type: NodePort, ports: [{name: p0, port: 1}]}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/services"
          body:
            metadata: {name: b}
            spec:
              type: LoadBalancer
              ports: [{name: p0, port: 1}, {name: p1, port: 2}]
              allocateLoadBalancerNodePorts: false
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/services"
          body: {metadata: {name: c}, spec: {type: ClusterIP, ports: [{name: p0, port: 1}, {name: p1, port: 2}]}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/services/c"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {type: LoadBalancer}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "services \"c\" is forbidden: exceeded quota: q, requested: services.loadbalancers=1,services.nodeports=2, used: services.loadbalancers=1,services.nodeports=1, limited: services.loadbalancers=1,services.nodeports=2"
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['services']": "3"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {services: "3", services.loadbalancers: "1", services.nodeports: "1"}}

  - name: storage
    area: quota
    why: "Claims count in total, by storage class and by attributes class."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: q}
            spec:
              hard:
                persistentvolumeclaims: "3"
                requests.storage: "10Gi"
                gold.storageclass.storage.k8s.io/requests.storage: "2Gi"
                gold.storageclass.storage.k8s.io/persistentvolumeclaims: "1"
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['persistentvolumeclaims']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used:
              gold.storageclass.storage.k8s.io/persistentvolumeclaims: "0"
              gold.storageclass.storage.k8s.io/requests.storage: "0"
              persistentvolumeclaims: "0"
              requests.storage: "0"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body:
            metadata: {name: fast}
            spec:
              hard: {requests.storage: "1Gi"}
              scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: In, values: [fast]}]}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/fast"}
        until: {"$.status.used['requests.storage']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {requests.storage: "0"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/persistentvolumeclaims"
          body:
            metadata: {name: a}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "1536Mi"}}, storageClassName: gold}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/persistentvolumeclaims"
          body:
            metadata: {name: b}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "1Gi"}}, storageClassName: gold}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "persistentvolumeclaims \"b\" is forbidden: exceeded quota: q, requested: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1,gold.storageclass.storage.k8s.io/requests.storage=1Gi, used: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1,gold.storageclass.storage.k8s.io/requests.storage=1536Mi, limited: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1,gold.storageclass.storage.k8s.io/requests.storage=2Gi"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/persistentvolumeclaims"
          body: {metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "9Gi"}}}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "persistentvolumeclaims \"b\" is forbidden: exceeded quota: q, requested: requests.storage=9Gi, used: requests.storage=1536Mi, limited: requests.storage=10Gi"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/persistentvolumeclaims"
          body:
            metadata: {name: b}
            spec:
              accessModes: [ReadWriteOnce]
              resources: {requests: {storage: "2Gi"}}
              volumeAttributesClassName: fast
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "persistentvolumeclaims \"b\" is forbidden: exceeded quota: fast, requested: requests.storage=2Gi, used: requests.storage=0, limited: requests.storage=1Gi"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/persistentvolumeclaims"
          body: {metadata: {name: b}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "2Gi"}}}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['persistentvolumeclaims']": "2"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status.used:
              gold.storageclass.storage.k8s.io/persistentvolumeclaims: "1"
              gold.storageclass.storage.k8s.io/requests.storage: "1536Mi"
              persistentvolumeclaims: "2"
              requests.storage: "3584Mi"

  - name: limit-range-defaults
    area: quota
    why: "Containers get default requests and limits, which quotas then count."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/limitranges"
          body:
            metadata: {name: l}
            spec: {limits: [{type: Container, default: {cpu: "1", memory: "1Gi"}, defaultRequest: {cpu: "100m"}}]}
        setup: true
        expect: {status: 201}
      - do: {sleep: 1}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/resourcequotas"
          body: {metadata: {name: q}, spec: {hard: {requests.cpu: "1", limits.memory: "2Gi"}}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['requests.cpu']": "0"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {limits.memory: "0", requests.cpu: "0"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers: [{name: c, image: i}, {name: own, image: i, resources: {limits: {cpu: "200m"}}}]
              initContainers: [{name: init, image: i}]
        select:
          - $.metadata.annotations
          - $.status.qosClass
          - "$.spec.containers[0].resources"
          - "$.spec.containers[1].resources"
          - "$.spec.initContainers[0].resources"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          select:
            $.metadata.annotations:
              kubernetes.io/limit-ranger: "LimitRanger plugin set: cpu, memory request for container c; cpu, memory limit for container c; memory request for container own; memory limit for container own; cpu, memory request for init container init; cpu, memory limit for init container init"
            $.status.qosClass: Burstable
            "$.spec.containers[0].resources":
              limits: {cpu: "1", memory: "1Gi"}
              requests: {cpu: "100m", memory: "1Gi"}
            "$.spec.containers[1].resources":
              limits: {cpu: "200m", memory: "1Gi"}
              requests: {cpu: "200m", memory: "1Gi"}
            "$.spec.initContainers[0].resources":
              limits: {cpu: "1", memory: "1Gi"}
              requests: {cpu: "100m", memory: "1Gi"}
      - do: {method: GET, path: "/api/v1/namespaces/${ns}/resourcequotas/q"}
        until: {"$.status.used['requests.cpu']": "300m"}
        select: [$.status.used]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.status.used: {limits.memory: "2Gi", requests.cpu: "300m"}}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body: {metadata: {name: b}, spec: {containers: [{name: c, image: i, resources: {requests: {cpu: "2"}}}]}}
        select: [$.message]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.message: "Pod \"b\" is invalid: spec.containers[0].resources.requests: Invalid value: \"2\": must be less than or equal to cpu limit of 1"

  - name: limit-range-constraints
    area: quota
    why: "Minimum, maximum and ratio apply to each container and to the whole Pod."
    steps:
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/limitranges"
          body:
            metadata: {name: l}
            spec:
              limits:
                - {type: Container, min: {cpu: "100m"}, max: {cpu: "1"}, maxLimitRequestRatio: {cpu: "2500m"}}
                - {type: Pod, max: {memory: "1Gi"}}
        setup: true
        expect: {status: 201}
      - do: {sleep: 1}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body: {metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"a\" is forbidden: maximum memory usage per Pod is 1Gi.  No limit is specified"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers:
                - {name: c, image: i, resources: {requests: {cpu: "50m"}, limits: {cpu: "50m", memory: "1Mi"}}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"a\" is forbidden: minimum cpu usage per Container is 100m, but request is 50m"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers:
                - {name: c, image: i, resources: {requests: {cpu: "300m"}, limits: {cpu: "2", memory: "1Mi"}}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"a\" is forbidden: [maximum cpu usage per Container is 1, but limit is 2, cpu max limit to request ratio per Container is 2500m, but provided ratio is 6.666667]"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec: {containers: [{name: c, image: i, resources: {requests: {cpu: "0"}, limits: {memory: "1Mi"}}}]}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.message: "pods \"a\" is forbidden: [minimum cpu usage per Container is 100m, but request is 0, cpu max limit to request ratio per Container is 2500m, but no request is specified or request is 0]"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers:
                - {name: x, image: i, resources: {limits: {memory: "600Mi"}}}
                - {name: "y", image: i, resources: {limits: {memory: "600Mi"}}}
        select: [$.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select: {$.message: "pods \"a\" is forbidden: maximum memory usage per Pod is 1Gi, but limit is 1200Mi"}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/pods"
          body:
            metadata: {name: a}
            spec:
              containers:
                - {name: x, image: i, resources: {requests: {cpu: "400m"}, limits: {cpu: "1", memory: "512Mi"}}}
                - {name: "y", image: i, resources: {requests: {cpu: "400m"}, limits: {cpu: "1", memory: "512Mi"}}}
        select: [$.message]
        expect: {status: 201, headers: {Content-Type: application/json}, select: {$.message: "<absent>"}}
