{{- /*
Removes objects that the controllers created. Helm deletes an object that has a hook's name, creates the empty hook and
deletes that too, so no Job or image is needed. The controllers have lost their permissions by then and cannot restore it.

The webhooks would reject every write of Allotment's kinds. Nothing validates those writes without them, so the roles that
let users write are removed first. The next installation recreates all of these objects.
*/}}
{{- $roles := list "requests-edit" "requests-admin" "catalog-edit" "project-admin" "projectgroups-create" "garden-operator" }}
{{- range $roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:{{ . }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- range list "Mutating" "Validating" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ . }}WebhookConfiguration
metadata:
  name: allotment
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
