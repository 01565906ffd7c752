{{/* Parts that the members share with the helper pods (backup, restore and test). */}}

{{- define "quorate.podLabels" -}}
{{- $labels := dict }}
{{- $selector := include "quorate.selector" . | fromYaml }}
{{- range $source := list "commonLabels" "podLabels" }}
  {{- range $key, $value := index $.Values $source }}
    {{- if hasKey $selector $key }}
      {{- fail (printf "%s must not set %s, because the chart selects pods by that label" $source $key) }}
    {{- end }}
    {{- $_ := set $labels $key $value }}
  {{- end }}
{{- end }}
{{- with $labels }}{{ toYaml . }}{{ end }}
{{- end -}}

{{- define "quorate.podSettings" -}}
enableServiceLinks: false
{{- $secrets := .Values.imagePullSecrets | default list }}
{{- range (.Values.global).imagePullSecrets }}
  {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- /* The default fsGroupChangePolicy would change the ownership of every file in the volume at each start. */}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.platformAssignsIds }}
{{- $context = merge $context (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- range $key, $value := .Values.podSecurityContext }}{{ $_ := set $context $key $value }}{{ end }}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- end -}}

{{- define "quorate.containerSettings" -}}
image: {{ include "quorate.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- range $key, $value := .Values.securityContext }}{{ $_ := set $context $key $value }}{{ end }}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- end -}}

{{/* The variables, mounts and volumes with which quoratectl connects to the members. */}}
{{- define "quorate.credentialEnv" -}}
{{- if eq (include "quorate.clientScheme" .) "https" }}
- name: QUORATE_CACERT
  value: /etc/quorate/client/ca.crt
{{- if .Values.tls.clientCertAuth }}
- name: QUORATE_CERT
  value: /etc/quorate/client/tls.crt
- name: QUORATE_KEY
  value: /etc/quorate/client/tls.key
{{- end }}
{{- end }}
{{- if (.Values.auth).rootPasswordSecret }}
- name: QUORATE_USER
  value: root
- name: QUORATE_PASSWORD_FILE
  value: /etc/quorate/root/password
{{- end }}
{{- end -}}

{{- define "quorate.credentialMounts" -}}
{{- if include "quorate.clientSecret" . }}
- name: client-certificate
  mountPath: /etc/quorate/client
  readOnly: true
{{- end }}
{{- if (.Values.auth).rootPasswordSecret }}
- name: root-password
  mountPath: /etc/quorate/root
  readOnly: true
{{- end }}
{{- end -}}

{{- define "quorate.credentialVolumes" -}}
{{- with include "quorate.clientSecret" . }}
- name: client-certificate
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
{{- end }}
{{- with (.Values.auth).rootPasswordSecret }}
- name: root-password
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
    items:
      - { key: password, path: password }
{{- end }}
{{- end -}}

{{/* Labels of a helper, which the members' selector does not match. Takes a list: the root context and the component. */}}
{{- define "quorate.helperLabels" -}}
{{- $root := first . -}}
{{- set (include "quorate.labels" $root | fromYaml) "app.kubernetes.io/component" (last .) | toYaml }}
{{- end -}}

{{- define "quorate.helperPodSettings" -}}
restartPolicy: Never
automountServiceAccountToken: false
# A shell that runs as process 1 ignores SIGTERM.
terminationGracePeriodSeconds: 1
{{ include "quorate.podSettings" . }}
{{- /* The members' pod anti-affinity could leave no node for a helper. */}}
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity:
    {{- toYaml . | nindent 4 }}
{{- end }}
{{- end -}}

{{/* Settings of a container that runs quoratectl. Ends with the list `env`, which lacks QUORATE_ENDPOINTS. */}}
{{- define "quorate.clientContainer" -}}
{{ include "quorate.containerSettings" . }}
resources:
  {{- with .Values.helperResources }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 256Mi }
  {{- end }}
env:
  # A NetworkPolicy can take several seconds to admit a new pod.
  - name: QUORATE_TIMEOUT
    value: 30s
  {{- include "quorate.credentialEnv" . | nindent 2 }}
{{- end -}}
