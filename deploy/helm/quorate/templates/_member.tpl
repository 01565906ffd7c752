{{/* The chart's own variables, mounts and volumes of a member. */}}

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
    secretName: {{ . }}
    defaultMode: 0440
{{- end }}
{{- end -}}
