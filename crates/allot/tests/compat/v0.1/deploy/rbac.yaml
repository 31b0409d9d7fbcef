# What `allot controllers` needs on the API server that it stands beside: an identity and its rights.
apiVersion: v1
kind: Namespace
metadata:
  name: allot-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-controllers
  namespace: allot-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-controllers
rules:
# The platform's own kinds, whole.
- apiGroups: [cluster.openmcp.cloud, existing.cluster.openmcp.cloud, kind.cluster.openmcp.cloud, local.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
# The catalog's, unless --without-catalog says that they are somebody else's. Who holds the verbs that guard dates and images of
# private profiles is asked for whoever writes one.
- apiGroups: [core.gardener.cloud]
  resources: ["*"]
  verbs: ["*"]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# Its namespaces are made; of others the labels are read, which policies and Purposes select by.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, create]
# AccessRequests are answered by Secrets beside them; control planes are recorded in allot-planes.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete]
# That the landscape was made is noted in allot-system; how providers find the API server, too.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [get, create, patch]
# Who acts, and which providers live.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete]
# Providers that are images run as Deployments in allot-system, each with an identity and with rights that the platform does not
# have itself: all of the provider's own API group, the status of its Clusters. Hence bind and escalate. The roles of the catalog
# are made too.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings, clusterroles, clusterrolebindings]
  verbs: [get, create, patch, delete, bind, escalate]
# Which Secrets the ProviderConfigs of these groups name; which of these are labelled for their provider, the rule on Secrets tells.
- apiGroups: ["*"]
  resources: [providerconfigs]
  verbs: [get, list, watch]
# Definitions of its kinds, and webhooks for them.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, list, watch, create, patch]
# Whether another server is to serve these kinds.
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [list]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  verbs: [get, list, watch, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allot-controllers
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: allot-controllers
subjects:
- kind: ServiceAccount
  name: allot-controllers
  namespace: allot-system
