{{/*
A cluster has one installation, so the objects have fixed names. The names and the selector equal those in
deploy/controllers, which lets a release adopt an installation from those manifests.
*/}}
{{- define "allotment.selector" -}}
app: allot-controllers
{{- end }}

{{- define "allotment.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "allotment.image" -}}
{{- with .Values.image }}
{{- if .digest }}{{ .repository }}@{{ .digest }}{{ else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end }}
{{- end }}

{{/* Lists the flags of `allot create host` for the host in-cluster. An empty value removes the entries that are not listed. */}}
{{- define "allotment.hostFlags" -}}
{{- $host := .Values.host | default dict }}
{{- $flags := list }}
{{- if kindIs "string" $host.domain }}
{{- $flags = append $flags (print "--domain=" $host.domain) }}
{{- end }}
{{- $lists := dict "--image-pull-secret=" $host.imagePullSecrets "--identity=" $host.identities }}
{{- $_ := set $lists "--shared-service=" $host.sharedServices }}
{{- $_ := set $lists "--shared-range=" $host.sharedRanges }}
{{- $_ := set $lists "--shared-secret=" $host.sharedSecrets }}
{{- $_ := set $lists "--shared-config-map=" $host.sharedConfigMaps }}
{{- $_ := set $lists "--pass-label=" $host.passedLabels }}
{{- $_ := set $lists "--pass-annotation=" $host.passedAnnotations }}
{{- $_ := set $lists "--force-annotation=" $host.forcedAnnotations }}
{{- range $flag, $entries := $lists }}
{{- if kindIs "slice" $entries }}
{{- range prepend $entries "" }}
{{- $flags = append $flags (print $flag .) }}
{{- end }}
{{- end }}
{{- end }}
{{- concat $flags ($host.extraArgs | default list) | default list | toYaml }}
{{- end }}

{{/* Rejects combinations of values, with better messages than the schema could give. */}}
{{- define "allotment.validate" -}}
{{- $etcd := .Values.storage.etcd }}
{{- if ne .Release.Namespace "allot-system" }}
{{- fail "the controllers use the namespace allot-system; pass --namespace allot-system" }}
{{- end }}
{{- if and .Values.inClusterHost (not .Values.features.virtualClusters) }}
{{- fail "inClusterHost needs features.virtualClusters" }}
{{- end }}
{{- if and (include "allotment.hostFlags" . | fromYamlArray) (not .Values.inClusterHost) }}
{{- fail "host has no effect without inClusterHost=true" }}
{{- end }}
{{- if eq .Values.storage.type "volume" }}
{{- if gt (int .Values.replicas) 1 }}
{{- fail "replicas: only one replica can use a volume; set storage.type=etcd to run more" }}
{{- end }}
{{- if $etcd.servers }}
{{- fail "storage.etcd.servers has no effect on a volume; set storage.type=etcd" }}
{{- end }}
{{- else if not $etcd.servers }}
{{- fail "storage.etcd.servers: storage.type=etcd needs at least one client URL" }}
{{- else if ne (empty $etcd.tls.certKey) (empty $etcd.tls.keyKey) }}
{{- fail "storage.etcd.tls: set both certKey and keyKey, or neither" }}
{{- end }}
{{- end }}
