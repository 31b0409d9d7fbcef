# local-path-provisioner gives each claim a directory on the node of its first Pod.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
    # The cluster's administrator can choose another default.
    release.openshift.io/create-only: "true"
    # Unlike hostPath, local volumes apply fsGroup.
    defaultVolumeType: local
provisioner: allotment.dev/local-path
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-volumes
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:volumes
rules:
- {apiGroups: [""], resources: [configmaps, nodes, persistentvolumeclaims, pods, pods/log], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, update, patch, delete]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:volumes
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:volumes"}
subjects:
- {kind: ServiceAccount, name: allot-volumes, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: allotment:volumes
  namespace: kube-system
rules:
- {apiGroups: [""], resources: [pods], verbs: [create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: allotment:volumes
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "allotment:volumes"}
subjects:
- {kind: ServiceAccount, name: allot-volumes, namespace: kube-system}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: allot-volumes
  namespace: kube-system
data:
  config.json: |
    {"nodePathMap": [{"node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": ["/var/lib/volumes"]}]}
  setup: mkdir -p -m 0777 "$VOL_DIR"
  teardown: rm -rf "$VOL_DIR"
  helperPod.yaml: |
    metadata: {name: allot-volume}
    spec:
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers: [{name: helper-pod, image: ${HELPER_IMAGE}, imagePullPolicy: IfNotPresent}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: allot-volumes
  namespace: kube-system
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {k8s-app: allot-volumes}
  template:
    metadata:
      labels: {k8s-app: allot-volumes}
      # The provisioner reads the helper's image only when it starts.
      annotations: {controlplane.allotment.dev/ca: "${TRUST_DIGEST}", controlplane.allotment.dev/helper: ${HELPER_IMAGE}}
    spec:
      serviceAccountName: allot-volumes
      priorityClassName: system-cluster-critical
      tolerations: ${TOLERATIONS}
      containers:
      - name: provisioner
        image: ${IMAGE}
        terminationMessagePolicy: FallbackToLogsOnError
        command: [local-path-provisioner, start]
        args:
        - --provisioner-name=allotment.dev/local-path
        - --namespace=kube-system
        - --configmap-name=allot-volumes
        - --service-account-name=allot-volumes
        env:
        - {name: KUBERNETES_SERVICE_HOST, value: "${API_ADDRESS}"}
        - {name: KUBERNETES_SERVICE_PORT, value: "${API_PORT}"}
        resources:
          requests: {cpu: 10m, memory: 16Mi}
        securityContext:
          runAsUser: 65532
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
