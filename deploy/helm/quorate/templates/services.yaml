apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
    {{- with include "quorate.extraClientPort" . }}
    - name: client-tls
      port: {{ . }}
      targetPort: client-tls
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "quorate.fullname" . }}-headless
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must resolve each other before any member can become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
    {{- with include "quorate.extraClientPort" . }}
    - name: client-tls
      port: {{ . }}
      targetPort: client-tls
    {{- end }}
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: 2381
      targetPort: metrics
