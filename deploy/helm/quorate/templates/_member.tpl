{{/* The flags of a member, and the chart's own variables, mounts and volumes. */}}

{{/* The fields `args` and `env` of the members' container. */}}
{{- define "quorate.memberSettings" -}}
args:
  {{- include "quorate.memberArgs" . | nindent 2 }}
env:
  {{- include "quorate.mergeEnv" (list (include "quorate.memberEnv" .) .Values.extraEnv) | nindent 2 }}
{{- end -}}

{{- define "quorate.memberArgs" -}}
{{- $clientSecret := include "quorate.clientSecret" . }}
{{- $peerSecret := include "quorate.peerSecret" . -}}
- --peer-service={{ include "quorate.fullname" . }}-headless
- --bootstrap-size={{ include "quorate.bootstrapSize" . }}
{{- if .Values.leaveOnScaleDown }}
- --leave-on-scale-down
{{- end }}
{{- if .Values.smallRevisions }}
- --small-revisions
{{- end }}
- --listen-client-urls={{ include "quorate.clientScheme" . }}://0.0.0.0:2379{{ with include "quorate.extraClientPort" . }},https://0.0.0.0:{{ . }}{{ end }}
- --listen-peer-urls={{ ternary "https" "http" (not (empty $peerSecret)) }}://0.0.0.0:2380
- --listen-metrics-urls=http://0.0.0.0:2381
- --auto-compaction-retention=24h
# A subdirectory, because the volume's top directory is owned by root and may contain lost+found.
- --data-dir=/var/lib/quorate/data
{{- if $clientSecret }}
- --cert-file=/etc/quorate/client/tls.crt
- --key-file=/etc/quorate/client/tls.key
{{- if .Values.tls.clientCertAuth }}
- --trusted-ca-file=/etc/quorate/client/ca.crt
{{- end }}
{{- end }}
{{- if $peerSecret }}
- --peer-cert-file=/etc/quorate/peer/tls.crt
- --peer-key-file=/etc/quorate/peer/tls.key
- --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
{{- end }}
{{- with (.Values.tls).peerAllowedCommonNames }}
- {{ join "," . | print "--peer-cert-allowed-cn=" | quote }}
{{- end }}
{{- if (.Values.auth).rootPasswordSecret }}
- --initial-root-password-file=/etc/quorate/root/password
{{- end }}
{{- with .Values.extraArgs }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{- define "quorate.memberEnv" -}}
- name: QUORATE_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
# Settings of quoratectl, for `kubectl exec`.
- name: QUORATE_ENDPOINTS
  value: {{ include "quorate.clientScheme" . }}://localhost.{{ include "quorate.fullname" . }}-headless:2379
- name: QUORATE_ADVERTISE_CLIENT_DOMAIN
  value: $(POD_NAMESPACE).svc.{{ .Values.clusterDomain | default "cluster.local" }}
- name: POD_NODE_NAME
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
{{- include "quorate.credentialEnv" . }}
{{- end -}}

{{- define "quorate.memberMounts" -}}
- name: data
  mountPath: /var/lib/quorate
{{- include "quorate.credentialMounts" . }}
{{- if include "quorate.peerSecret" . }}
- name: peer-certificate
  mountPath: /etc/quorate/peer
  readOnly: true
{{- end }}
{{- end -}}

{{- define "quorate.memberVolumes" -}}
{{- include "quorate.credentialVolumes" . }}
{{- with include "quorate.peerSecret" . }}
- name: peer-certificate
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
{{- end }}
{{- end -}}
