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
Matches the kinds of the enabled features. It omits those that another system serves, so that uninstalling a failed
release cannot block Gardener or Cluster API. They use an APIService, or CRDs from controller-gen.
*/}}
{{- define "allotment.rules" -}}
{{- $features := .Values.features }}
{{- $groups := dict }}
{{- range list "" "existing." "kind." "local." }}
{{- $_ := set $groups (print . "cluster.openmcp.cloud") (list "*") }}
{{- end }}
{{- if $features.catalog }}
{{- $tenancy := ternary (list "projectgroups" "projects" "seedbindings" "seeds") list $features.projects }}
{{- $_ := set $groups "core.gardener.cloud" (concat (list "cloudprofiles" "privatecloudprofiles" "shoots") $tenancy) }}
{{- end }}
{{- if $features.controlPlanes }}
{{- $kinds := list "nestedapiservers" "nestedcontrollermanagers" "nestedcontrolplanes" "nestedetcds" }}
{{- $_ := set $groups "controlplane.cluster.x-k8s.io" $kinds }}
{{- $_ := set $groups "nested.cluster.openmcp.cloud" (list "providerconfigs") }}
{{- end }}
{{- if $features.gardener }}
{{- $_ := set $groups "gardener.cluster.openmcp.cloud" (list "clusterconfigs" "providerconfigs") }}
{{- end }}
{{- range (lookup "apiregistration.k8s.io/v1" "APIService" "" "").items }}
{{- if .spec.service }}{{ $_ := unset $groups (.spec.group | default "") }}{{ end }}
{{- end }}
{{- range $group, $plurals := $groups }}
{{- $resources := list }}
{{- range $plurals }}
{{- if eq . "*" }}
{{- $resources = list "*/*" }}
{{- else }}
{{- $crd := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (print . "." $group) }}
{{- if not (dig "metadata" "annotations" "controller-gen.kubebuilder.io/version" "" $crd) }}
{{- $resources = concat $resources (list . (print . "/*")) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $resources }}
{{ include "allotment.rule" (list $group $resources) }}
{{- end }}
{{- end }}
{{- end }}
