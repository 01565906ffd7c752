{{- if ((.Values.serviceMonitor).enabled) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.mergeLabels" (list (include "quorate.labels" .) .Values.serviceMonitor.labels) | nindent 4 }}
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
