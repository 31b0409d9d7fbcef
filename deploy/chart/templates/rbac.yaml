{{- /* deploy/controllers/rbac.yaml explains each rule. */}}
{{- $features := .Values.features }}
{{- $projects := and $features.catalog $features.projects }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-controllers
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: allot-controllers
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
rules:
# BEGIN rules generated from crates/landscape/src/areas by `cargo xtask fix`
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
# END generated rules
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allot-controllers
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
rules:
# BEGIN rules generated from crates/landscape/src/areas by `cargo xtask fix`
- apiGroups: [cluster.openmcp.cloud, existing.cluster.openmcp.cloud, kind.cluster.openmcp.cloud, local.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch, create]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [get, create, patch]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles, rolebindings, clusterroles, clusterrolebindings]
  verbs: [get, create, patch, delete, bind, escalate]
- apiGroups: ["*"]
  resources: [providerconfigs]
  verbs: [get, list, watch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get, list, watch, create, patch]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [list]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  verbs: [get, list, watch, create, patch]
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- if $features.gardener }}
- apiGroups: [gardener.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
{{- end }}
{{- if $features.virtualClusters }}
- apiGroups: [virtual.cluster.openmcp.cloud]
  resources: ["*"]
  verbs: ["*"]
{{- end }}
{{- if $projects }}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings, clusterroles, clusterrolebindings]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list, create]
{{- end }}
{{- if or $features.catalog $projects }}
- apiGroups: [core.gardener.cloud]
  resources: ["*"]
  verbs: ["*"]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- end }}
{{- if $features.controlPlanes }}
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
- apiGroups: [cluster.x-k8s.io]
  resources: [clusters]
  verbs: [get, list]
- apiGroups: [apps]
  resources: [statefulsets]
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
{{- end }}
{{- if or $projects $features.controlPlanes }}
- apiGroups: [""]
  resources: [services, configmaps]
  verbs: [get, list, watch, create, patch, delete]
{{- end }}
{{- if $features.controlPlanes }}
- apiGroups: [controlplane.cluster.x-k8s.io]
  resources: [nodepools, nodepools/status, nodepools/finalizers, nestedschedulers, nestedschedulers/status, nestedschedulers/finalizers]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [cluster.x-k8s.io, bootstrap.cluster.x-k8s.io]
  resources: [machinedeployments, machines, kubeadmconfigtemplates]
  verbs: [get, list, create, patch, delete]
{{- end }}
# END generated rules
{{- range $kind := list "Role" "ClusterRole" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: allot-controllers
  {{- if eq $kind "Role" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  labels:
    {{- include "allotment.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: allot-controllers
subjects:
- kind: ServiceAccount
  name: allot-controllers
  namespace: {{ $.Release.Namespace }}
{{- end }}
---
# Backups and snapshot files come from the platform's own listener, which verifies client certificates with this CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: allot-controllers
  namespace: kube-system
  labels:
    {{- include "allotment.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
- kind: ServiceAccount
  name: allot-controllers
  namespace: {{ .Release.Namespace }}
