# The ServiceAccount and permissions that `allot controllers` needs on an external API server.
#
# The rules for the catalog are required unless --without-catalog is set. Without the rules of another feature, the
# controllers start with that feature disabled. Projects include Shoot placement.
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
# BEGIN rules generated from crates/landscape/src/areas by `cargo xtask fix`
#
# Always required in allot-system:
# Store the initialization marker, the usage report and the providers' connection details.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
# Run leader election and watch provider heartbeats.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete]
# Run provider images.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
# Give each provider an identity.
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
#
# Always required:
# Manage Allotment's own kinds.
- apiGroups: [cluster.openmcp.cloud, existing.cluster.openmcp.cloud, kind.cluster.openmcp.cloud, local.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
# Create the platform's namespaces, and read the labels that AccessPolicies and Purposes select.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, create]
# Store credentials for AccessRequests in their namespaces, and control plane records in allot-planes.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete]
# Record Events.
- apiGroups: [""]
  resources: [events]
  verbs: [get, create, patch]
# Create the provider and catalog roles. Providers get permissions that the platform lacks, such as
# full access to their API group, which requires bind and escalate.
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
# Authenticate logins and requests for /metrics. The controllers also start without this rule and the next.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
# Authorize requests for /metrics.
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
#
# Required for the provider builtin:gardener:
# Manage the provider's ProviderConfigs and ClusterConfigs.
- apiGroups: [gardener.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
#
# Required for virtual clusters:
# Manage the ProviderConfigs of the provider builtin:virtual.
- apiGroups: [virtual.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
#
# Required for projects:
# Delete the namespaces of projects.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [delete]
# Watch the roles of projects.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings, clusterroles, clusterrolebindings]
  verbs: [list, watch]
# Limit the objects in the namespaces of ProjectGroups.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list, create]
#
# Required for the catalog and projects:
# Manage the kinds of Gardener's API group.
- apiGroups: [core.gardener.cloud]
  resources: ["*"]
  verbs: ["*"]
# Check a user's permissions, such as to change the expiration dates and images in a private profile.
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
#
# Required for nested control planes:
# Manage NestedControlPlanes and their components.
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
# Manage the ProviderConfigs of the provider builtin:nested.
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
# Manage the endpoints of the components.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch, create, patch, delete]
# Limit evictions of the components.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Watch and delete the Pods and volumes of the components.
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [get, list, watch, delete]
#
# Required for projects and nested control planes:
# Manage the Services and ConfigMaps of control planes, and watch the configuration of Shoot placement.
- apiGroups: [""]
  resources: [services, configmaps]
  verbs: [get, list, watch, create, patch, delete]
#
# Required for worker nodes:
# Manage NodePools and NestedSchedulers.
- apiGroups: [controlplane.cluster.x-k8s.io]
  resources: [nodepools, nodepools/status, nodepools/finalizers, nestedschedulers, nestedschedulers/status, nestedschedulers/finalizers]
  verbs: [get, list, watch, create, update, patch, delete]
# Get the machines of a NodePool from Cluster API.
- apiGroups: [cluster.x-k8s.io, bootstrap.cluster.x-k8s.io]
  resources: [machinedeployments, machines, kubeadmconfigtemplates]
  verbs: [get, list, create, patch, delete]
# END generated rules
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
