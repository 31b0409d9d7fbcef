{{- /*
Replaces the controllers' webhook configurations with ones that keep rejecting writes of Allotment's kinds, but let
administrators delete the objects. The next leader overwrites them (docs/adr/packaging.md#helm-chart).

Helm deletes the object that has a hook's name before it creates the hook. The weights make it replace one configuration
at a time, so the other one rejects writes meanwhile. The controllers have lost their permissions by then.
*/}}
{{- /* An upgrade with --reuse-values may lack the value, and must keep the hooks. */}}
{{- if ne (toString .Values.uninstallHooks) "false" }}
{{- $rules := include "allotment.rules" . }}
{{- range $weight, $kind := list "Mutating" "Validating" }}
{{- $webhooks := include "allotment.uninstalledWebhooks" (dict "kind" $kind "rules" $rules) | fromYamlArray }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ $kind }}WebhookConfiguration
metadata:
  name: allotment
  labels:
    admissions.enforcer/disabled: "true"
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-weight: {{ quote $weight }}
    helm.sh/hook-delete-policy: before-hook-creation
    # The next leader reports tampering unless this matches the stored webhooks.
    cluster.openmcp.cloud/webhooks-digest: {{ toRawJson $webhooks | sha256sum | quote }}
webhooks:
{{ toYaml $webhooks }}
{{- end }}
{{- end }}
