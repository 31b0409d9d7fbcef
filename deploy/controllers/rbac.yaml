# The ServiceAccount and permissions that `allot controllers` needs on an external API server.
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
# Manage Allotment's own kinds.
- apiGroups: [cluster.openmcp.cloud, existing.cluster.openmcp.cloud, kind.cluster.openmcp.cloud, local.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
# Without this rule, the controllers start with the provider builtin:gardener disabled.
- apiGroups: [gardener.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
# Manage the catalog, unless --without-catalog is set. SubjectAccessReviews check whether a user may change the
# expiration dates and images in a private profile.
- apiGroups: [core.gardener.cloud]
  resources: ["*"]
  verbs: ["*"]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
# Create the platform's namespaces, and read the namespace labels that AccessPolicies and Purposes select.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, create]
# Store credentials for AccessRequests in their namespaces, and control plane records in allot-planes.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete]
# Store the initialization marker, the usage report and the providers' connection details in allot-system.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [get, create, patch]
# Run leader election and watch provider heartbeats.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete]
# Run provider images as Deployments in allot-system, and create the provider and catalog roles. Providers get
# permissions that the platform lacks, such as full access to their API group, which requires bind and escalate.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings, clusterroles, clusterrolebindings]
  verbs: [get, create, patch, delete, bind, escalate]
# Find the Secrets that external providers' ProviderConfigs reference.
- apiGroups: ["*"]
  resources: [providerconfigs]
  verbs: [get, list, watch]
# Install the CRDs.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, list, watch, create, patch]
# Detect aggregated API servers that serve the same kinds.
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [list]
# Register the admission webhooks.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  verbs: [get, list, watch, create, patch]
# Manage the namespaces and roles of projects. Without these two rules, the controllers start with projects and Shoot
# placement disabled.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings, clusterroles, clusterrolebindings]
  verbs: [list, watch]
# The remaining rules are for nested control planes. Without them, the controllers start with that feature disabled.
- apiGroups: [controlplane.cluster.x-k8s.io]
  resources:
  - nestedcontrolplanes
  - nestedcontrolplanes/status
  - nestedcontrolplanes/finalizers
  - nestedetcds
  - nestedetcds/status
  - nestedetcds/finalizers
  - nestedapiservers
  - nestedapiservers/status
  - nestedapiservers/finalizers
  - nestedcontrollermanagers
  - nestedcontrollermanagers/status
  - nestedcontrollermanagers/finalizers
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [nested.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
# Read the name, endpoint and paused state of a Cluster API Cluster.
- apiGroups: [cluster.x-k8s.io]
  resources: [clusters]
  verbs: [get, list]
# Run the components in their control plane's namespace.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services, configmaps]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [get, list, watch, delete]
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
