{{- if and (.Values.prometheusRule).enabled (not (.Values.prometheusRule).backupOnly) }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.mergeLabels" (list (include "quorate.labels" .) .Values.prometheusRule.labels) | nindent 4 }}
spec:
  {{- .Files.Get "alerts.yaml" | nindent 2 }}
{{- end }}
