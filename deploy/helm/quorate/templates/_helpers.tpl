{{/*
`helm upgrade --reuse-values` replaces values.yaml with the values of the installed chart. Templates must therefore
have a default for every value that was added after the first release.
*/}}

{{- define "quorate.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains .Chart.Name .Release.Name -}}
{{- .Release.Name -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | lower | replace "_" "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* The name of a CronJob has at most 52 characters. */}}
{{- define "quorate.backupName" -}}
{{ include "quorate.fullname" . | trunc 45 | trimSuffix "-" }}-backup
{{- end -}}

{{/* The label app.kubernetes.io/name. Installed StatefulSets select "quorate" under every alias, so the default must stay. */}}
{{- define "quorate.selectorName" -}}
{{ .Values.selectorName | default "quorate" | toYaml }}
{{- end -}}

{{/* Pod selector labels. A selector is immutable, so an upgrade must not change them. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.selectorName" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/component: member
{{- end -}}

{{- define "quorate.labels" -}}
{{ include "quorate.mergeLabels" (list (include "quorate.chartLabels" .) .Values.commonLabels) }}
{{- end -}}

{{- define "quorate.chartLabels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The number of initial members. `helm upgrade --reuse-values` can omit the chart's default. */}}
{{- define "quorate.bootstrapSize" -}}
{{- .Values.bootstrapSize | default 3 | int -}}
{{- end -}}

{{/* DNS domain of the Services in the release's namespace. */}}
{{- define "quorate.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain | default "cluster.local" }}
{{- end -}}

{{/* Name of the client port's TLS Secret, or empty without TLS. */}}
{{- define "quorate.clientSecret" -}}
{{- if (.Values.tls).clientSecret -}}
{{ .Values.tls.clientSecret }}
{{- else if ((.Values.tls).certManager).enabled -}}
{{ include "quorate.fullname" . }}-client-tls
{{- end -}}
{{- end -}}

{{/* Name of the peer port's TLS Secret, or empty without TLS. */}}
{{- define "quorate.peerSecret" -}}
{{- if (.Values.tls).peerSecret -}}
{{ .Values.tls.peerSecret }}
{{- else if ((.Values.tls).certManager).enabled -}}
{{ include "quorate.fullname" . }}-peer-tls
{{- end -}}
{{- end -}}

{{/* Number of the second client port, which always uses TLS, or empty. */}}
{{- define "quorate.extraClientPort" -}}
{{- with (.Values.tls).extraClientPort }}{{ int . }}{{ end }}
{{- end -}}

{{/* Scheme of port 2379. */}}
{{- define "quorate.clientScheme" -}}
{{ if and (include "quorate.clientSecret" .) (not (.Values.tls).keepPlaintext) }}https{{ else }}http{{ end }}
{{- end -}}

{{/* Spec of a member's volume claim. */}}
{{- define "quorate.claimSpec" -}}
accessModes:
  - {{ .Values.persistence.accessMode }}
{{- with .Values.persistence.storageClass }}
storageClassName: {{ if eq . "-" }}""{{ else }}{{ quote . }}{{ end }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.persistence.size }}
{{- end -}}

{{/* Converts a Kubernetes quantity, such as 1Gi or 500M, to whole MiB. */}}
{{- define "quorate.mebibytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- divf (mulf (trimSuffix $unit (toString .)) (get $units $unit)) 1048576 | int }}
{{- end -}}

{{- define "quorate.image" -}}
{{- $repository := .Values.image.repository }}
{{- $hasRegistry := regexMatch "^(localhost|[^/]*[.:][^/]*)/" $repository }}
{{- if and (.Values.global).imageRegistry (not $hasRegistry) }}
  {{- $repository = printf "%s/%s" (trimSuffix "/" .Values.global.imageRegistry) $repository }}
{{- end }}
{{- with .Values.image.digest -}}
{{ $repository }}@{{ . }}
{{- else -}}
{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{/* Takes a list: the root context and an error message. In a subchart, each `--set` in the message gets the subchart's prefix. */}}
{{- define "quorate.fail" -}}
{{- $prefix := "" }}
{{- range (first .).Template.BasePath | dir | splitList "/charts/" | rest }}{{ $prefix = printf "%s%s." $prefix . }}{{ end }}
{{- fail (last . | replace "--set " (print "--set " $prefix)) }}
{{- end -}}
