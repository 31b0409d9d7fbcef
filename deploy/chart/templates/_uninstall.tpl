{{/* The webhooks of uninstall.yaml. Nothing serves them, so every request that they match fails. */}}
{{- define "allotment.uninstalledWebhooks" -}}
- name: allotment-is-uninstalled.cluster.openmcp.cloud
  {{- include "allotment.unservedWebhook" .kind | nindent 2 }}
  rules:
  {{- .rules | nindent 2 }}
  matchConditions:
  # Admission restricts deletions and finalizers too. Only callers who could delete this configuration are exempt,
  # which includes the garbage collector and the namespace controller.
  - name: unless-an-administrator-cleans-up
    expression: >-
      !(authorizer.group('admissionregistration.k8s.io').resource('validatingwebhookconfigurations')
      .name('allotment').check('delete').allowed() &&
      (request.operation == 'DELETE' || request.operation == 'UPDATE' &&
      [object, oldObject].all(it,
      it.all(key, key == 'metadata' || object[?key] == oldObject[?key]) &&
      it.metadata.all(key, key in ['finalizers', 'ownerReferences', 'managedFields'] ||
      object.metadata[?key] == oldObject.metadata[?key]))))
# External providers keep running, and their role can write any CRD.
- name: providers.allotment-is-uninstalled.cluster.openmcp.cloud
  {{- include "allotment.unservedWebhook" .kind | nindent 2 }}
  rules:
  {{- include "allotment.rule" (list "apiextensions.k8s.io" (list "customresourcedefinitions")) | nindent 2 }}
  {{- include "allotment.rule" (list "*" (list "providerconfigs")) | nindent 2 }}
  matchConditions:
  - name: by-provider
    expression: request.userInfo.username.startsWith('system:serviceaccount:allot-system:provider-')
{{- end }}

{{/* The fields that both webhooks share. It spells out the API server's defaults, because the digest covers them. */}}
{{- define "allotment.unservedWebhook" -}}
# The API server's error quotes the names of the webhook and the Service.
clientConfig:
  service: {namespace: allot-system, name: reinstall-allotment-to-write, port: 443}
admissionReviewVersions: [v1]
failurePolicy: Fail
matchPolicy: Equivalent
namespaceSelector: {}
objectSelector: {}
sideEffects: None
timeoutSeconds: 10
{{- if eq . "Mutating" }}
reinvocationPolicy: Never
{{- end }}
{{- end }}

{{/* Matches every write of a group's resources. The argument is a list of the group and the resources. */}}
{{- define "allotment.rule" -}}
- apiGroups: [{{ first . | quote }}]
  apiVersions: ["*"]
  operations: [CREATE, UPDATE, DELETE]
  resources: {{ last . | toJson }}
  scope: "*"
{{- end }}

{{/*
Matches the kinds of the enabled features, and those that a disabled feature has left behind. It omits kinds that another
system serves, so that uninstalling a failed release cannot block Gardener or Cluster API. They use an APIService, or CRDs
from controller-gen.
*/}}
{{- define "allotment.rules" -}}
{{- $features := .Values.features }}
{{- $groups := dict }}
{{- range list "" "existing." "kind." "local." }}
{{- $_ := set $groups (print . "cluster.openmcp.cloud") (list "*/*") }}
{{- end }}
{{- $catalog := list "cloudprofiles" "namespacedcloudprofiles" "privatecloudprofiles" "shoots" }}
{{- $tenancy := list "projectgroups" "projects" "seedbindings" "seeds" "shootcertificates" }}
{{- $controlPlanes := list "nestedapiservers" "nestedcontrollermanagers" "nestedcontrolplanes" "nestedetcds" "nestedschedulers" "nodepools" }}
{{- range list
  (list $features.catalog "core.gardener.cloud" $catalog)
  (list (and $features.catalog $features.projects) "core.gardener.cloud" $tenancy)
  (list $features.controlPlanes "controlplane.cluster.x-k8s.io" $controlPlanes)
  (list $features.controlPlanes "nested.cluster.openmcp.cloud" (list "providerconfigs"))
  (list $features.virtualClusters "virtual.cluster.openmcp.cloud" (list "providerconfigs"))
  (list $features.gardener "gardener.cluster.openmcp.cloud" (list "clusterconfigs" "providerconfigs")) }}
{{- $enabled := first . }}
{{- $group := index . 1 }}
{{- range last . }}
{{- $crd := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (print . "." $group) }}
{{- $annotations := dig "metadata" "annotations" dict $crd }}
{{- $wanted := or $enabled (hasKey $annotations "cluster.openmcp.cloud/installed-by") }}
{{- if and $wanted (not (hasKey $annotations "controller-gen.kubebuilder.io/version")) }}
{{- $_ := set $groups $group (concat (get $groups $group | default list) (list . (print . "/*"))) }}
{{- end }}
{{- end }}
{{- end }}
{{- range (lookup "apiregistration.k8s.io/v1" "APIService" "" "").items }}
{{- if .spec.service }}{{ $_ := unset $groups (.spec.group | default "") }}{{ end }}
{{- end }}
{{- range $group, $resources := $groups }}
{{ include "allotment.rule" (list $group $resources) }}
{{- end }}
{{- end }}
