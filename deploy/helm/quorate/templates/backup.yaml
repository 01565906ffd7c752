{{- if (.Values.backup).claimName }}
{{- $name := include "quorate.backupName" . }}
{{- $labels := include "quorate.helperLabels" (list . "backup") }}
{{- $timeoutMinutes := .Values.backup.timeoutMinutes | default 60 | int }}
{{- $set := include "quorate.fullname" . }}
{{- $scheme := include "quorate.clientScheme" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | default "0 3 * * *" | quote }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 4
      activeDeadlineSeconds: {{ mul $timeoutMinutes 60 }}
      template:
        metadata:
          labels:
            {{- include "quorate.mergeLabels" (list $labels .Values.podLabels) | nindent 12 }}
        spec:
          {{- include "quorate.helperPodSettings" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "quorate.clientContainer" . | nindent 14 }}
                # Without a quorum no pod is ready, so only the pods' own names lead to a member.
                - name: QUORATE_ENDPOINTS
                  value: {{ $scheme }}://{{ $set }}:2379{{ range until (int .Values.replicaCount) }},{{ $scheme }}://{{ $set }}-{{ . }}.{{ $set }}-headless:2379{{ end }}
                - name: KEEP
                  value: {{ .Values.backup.keep | default 7 | int | quote }}
                - name: TIMEOUT_MINUTES
                  value: {{ quote $timeoutMinutes }}
              workingDir: /backups
              command:
                - sh
                - -c
                - |
                  {{- .Files.Get "scripts/backup.sh" | trim | nindent 18 }}
              volumeMounts:
                - name: backups
                  mountPath: /backups
                {{- include "quorate.credentialMounts" . | nindent 16 }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ quote .Values.backup.claimName }}
            {{- include "quorate.credentialVolumes" . | nindent 12 }}
{{- if (.Values.prometheusRule).enabled }}
{{- $cronJob := printf "{namespace=%q, cronjob=%q}" .Release.Namespace $name }}
{{- $hours := .Values.backup.alertAfterHours | default 26 | int }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.mergeLabels" (list $labels .Values.prometheusRule.labels) | nindent 4 }}
spec:
  groups:
    - name: {{ $name }}
      rules:
        - alert: QuorateBackupMissing
          # Counts from the CronJob's creation until the first success. Also fires if the CronJob has no metrics.
          expr: |
            time() - (
              max(kube_cronjob_status_last_successful_time{{ $cronJob }})
                or max(kube_cronjob_created{{ $cronJob }})
                or vector(0)
            ) > {{ $hours }} * 3600
          for: 15m
          labels: { severity: warning, namespace: {{ quote .Release.Namespace }}, cronjob: {{ quote $name }} }
          annotations:
            summary: CronJob {{ .Release.Namespace }}/{{ $name }} has saved no backup for {{ $hours }} hours.
            description: Check the log of its last job, that it is not suspended, and that kube-state-metrics is running.
{{- end }}
{{- end }}
