{{- if ((.Values.serviceMonitor).enabled) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      relabelings:
        # The published etcd dashboards and alerts need "etcd" in the job name.
        - targetLabel: job
          replacement: {{ include "quorate.fullname" . }}-etcd
{{- end }}
