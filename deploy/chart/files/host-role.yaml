# Generated from crates/controllers/src/providers/host_role.yaml by `cargo xtask fix`. templates/host.yaml reads its ClusterRoles.
# The permissions that the platform needs on a host. `allot create host` applies this file.
apiVersion: v1
kind: Namespace
metadata:
  name: allot-host
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: syncer
  namespace: allot-host
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: syncer-token
  namespace: allot-host
  annotations:
    kubernetes.io/service-account.name: syncer
type: kubernetes.io/service-account-token
---
# RBAC cannot limit a role to the namespaces with a prefix, so this policy does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: allot-syncer
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: ["", rbac.authorization.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [namespaces, rolebindings]
  matchConditions:
  - name: syncer
    expression: request.userInfo.username == 'system:serviceaccount:allot-host:syncer'
  validations:
  - expression: "(request.resource.resource == 'namespaces' ? request.name : request.namespace).startsWith('allot-v-')"
    message: the syncer can change only namespaces whose name starts with allot-v-
  - expression: >-
      request.resource.resource != 'namespaces' || request.operation == 'DELETE' ||
      object.metadata.?labels[?'pod-security.kubernetes.io/enforce'].orValue('') in ['baseline', 'restricted']
    message: the syncer's namespaces must enforce the Pod Security level baseline or restricted
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: allot-syncer
spec:
  policyName: allot-syncer
  validationActions: [Deny]
---
# The rules for the whole host. They include no Secret, ConfigMap or log.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-syncer
rules:
- apiGroups: [""]
  resources: [events, limitranges, nodes, persistentvolumeclaims, pods, resourcequotas, services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses, ingresses, networkpolicies]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  resourceNames: [kubernetes]
  verbs: [get]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, grpcroutes, httproutes]
  verbs: [list, watch]
- apiGroups: [metrics.k8s.io]
  resources: [pods]
  verbs: [list]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [allot-syncer-namespace]
  verbs: [bind]
---
# The rules for the namespace of one virtual cluster. The syncer binds them when it creates the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-syncer-namespace
rules:
- apiGroups: [""]
  resources: [configmaps, limitranges, persistentvolumeclaims, pods, resourcequotas, secrets, serviceaccounts, services]
  verbs: [get, list, create, update, delete]
- apiGroups: [""]
  resources: [pods/ephemeralcontainers, pods/resize, pods/status]
  verbs: [update]
- apiGroups: [""]
  resources: [pods/attach, pods/exec, pods/log, pods/portforward]
  verbs: [get, create]
- apiGroups: [""]
  resources: [endpoints]
  verbs: [get, create, update, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, create, update, delete]
- apiGroups: [networking.k8s.io]
  resources: [ingresses, networkpolicies]
  verbs: [get, create, update, delete]
- apiGroups: [gateway.networking.k8s.io]
  resources: [grpcroutes, httproutes]
  verbs: [get, create, update, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allot-syncer
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: allot-syncer
subjects:
- kind: ServiceAccount
  name: syncer
  namespace: allot-host
