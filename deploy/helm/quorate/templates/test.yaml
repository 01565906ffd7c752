apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.fullname" . }}-test
  labels:
    {{- include "quorate.mergeLabels" (list (include "quorate.helperLabels" (list . "test")) .Values.podLabels) | nindent 4 }}
  annotations:
    helm.sh/hook: test
    # A failed pod stays for `kubectl logs`.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "quorate.helperPodSettings" . | nindent 2 }}
  containers:
    - name: test
      {{- include "quorate.clientContainer" . | nindent 6 }}
        - name: QUORATE_ENDPOINTS
          value: {{ include "quorate.clientScheme" . }}://{{ include "quorate.fullname" . }}:2379
      # After a reinstallation, the cluster's DNS cache can hide the new Service for 30 s.
      command: [sh, -c, 'quoratectl doctor || { sleep 30; exec quoratectl doctor; }']
      {{- with include "quorate.credentialMounts" . }}
      volumeMounts:
        {{- . | nindent 8 }}
      {{- end }}
  {{- with include "quorate.credentialVolumes" . }}
  volumes:
    {{- . | nindent 4 }}
  {{- end }}
