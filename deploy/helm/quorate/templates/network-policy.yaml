{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "quorate.selector" . | nindent 14 }}
        # A restore checks that no member accepts connections.
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "quorate.selectorName" $ }}
              app.kubernetes.io/instance: {{ quote .Release.Name }}
              app.kubernetes.io/component: restore
      ports:
        - port: peer
    - ports:
        - port: client
        {{- with include "quorate.extraClientPort" . }}
        - port: client-tls
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        # The release's own pods: quoratectl in the members, the backup job and `helm test`.
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "quorate.selectorName" $ }}
              app.kubernetes.io/instance: {{ quote $.Release.Name }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - port: metrics
{{- end }}
