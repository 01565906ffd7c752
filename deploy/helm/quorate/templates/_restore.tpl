{{/* JSON object with the UID of each volume claim, by name, of all members but the first. */}}
{{- define "quorate.otherClaims" -}}
{{- $namespace := .Release.Namespace }}
{{- $uids := dict }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
  {{- if regexMatch (printf "^data-%s-[1-9][0-9]*$" (include "quorate.fullname" $)) .metadata.name }}
    {{- $_ := set $uids .metadata.name .metadata.uid }}
  {{- end }}
{{- end }}
{{- toJson $uids }}
{{- end -}}

{{/*
Annotations of the StatefulSet. Later upgrades do not restore quorate/restored-file again. quorate/claims-before-restore
holds quorate.otherClaims as of the restore, and stays until the members start, even if restore.file is cleared.
*/}}
{{- define "quorate.restoreAnnotations" -}}
{{- $namespace := .Release.Namespace }}
{{- $name := include "quorate.fullname" . }}
{{- $live := dig "metadata" "annotations" dict (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $claims := get $live "quorate/claims-before-restore" }}
{{- $annotations := dict }}
{{- with (.Values.restore).file }}
  {{- $_ := set $annotations "quorate/restored-file" . }}
  {{- if ne . (get $live "quorate/restored-file") }}
    {{- $claims = include "quorate.otherClaims" $ }}
  {{- end }}
{{- end }}
{{- if and $claims (eq (int .Values.replicaCount) 0) }}
  {{- $_ := set $annotations "quorate/claims-before-restore" $claims }}
{{- end }}
{{- with $annotations }}{{ toYaml . }}{{ end }}
{{- end -}}

{{/* Fails if the first member may hold restored data while other members hold old data: they would form two clusters. */}}
{{- define "quorate.checkStartAfterRestore" -}}
{{- $namespace := .Release.Namespace }}
{{- $name := include "quorate.fullname" . }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- if and (.Values.backup).claimName (eq (dig "spec" "replicas" 0 $set | int) 0) }}
  {{- /* Helm deletes the Job when it sees the Job succeed. */}}
  {{- $jobName := printf "%s-restore" $name }}
  {{- $job := lookup "batch/v1" "Job" $namespace $jobName }}
  {{- if and $set $job (not (dig "status" "failed" 0 $job)) }}
    {{- include "quorate.fail" (list $ (printf "Helm did not see the Job %s finish, so the first member may hold restored data. Repeat the restore with --set replicaCount=0 --set restore.file=FILE. If the Job's pod never started, you can instead run:\n  kubectl delete job --namespace %s %s" $jobName $namespace $jobName)) }}
  {{- end }}
{{- end }}
{{- with dig "metadata" "annotations" "quorate/claims-before-restore" "" $set }}
  {{- $before := fromJson . }}
  {{- $hasFirstClaim := false }}
  {{- $oldClaims := list }}
  {{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
    {{- if eq .metadata.name (printf "data-%s-0" $name) }}
      {{- $hasFirstClaim = true }}
    {{- else if eq .metadata.uid (get $before .metadata.name) }}
      {{- $oldClaims = append $oldClaims .metadata.name }}
    {{- end }}
  {{- end }}
  {{- if and $hasFirstClaim $oldClaims }}
    {{- fail (printf "The first member holds restored data, but other members still have their volumes from before the restore. Run this first:\n  kubectl delete pvc --namespace %s %s" $namespace (join " " $oldClaims)) }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "quorate.restoreEnv" -}}
- name: QUORATE_NAME
  value: {{ include "quorate.fullname" . }}-0
- name: QUORATE_PEER_SERVICE
  value: {{ include "quorate.fullname" . }}-headless
- name: QUORATE_BOOTSTRAP_SIZE
  value: {{ quote (include "quorate.bootstrapSize" .) }}
# Also right for members that use TLS.
- name: QUORATE_LISTEN_PEER_URLS
  value: http://0.0.0.0:2380
- name: QUORATE_DATA_DIR
  value: /var/lib/quorate/data
{{- end -}}

{{/* These win over extraVolumes: the job must read backup.claimName, and write the claim that the first member mounts. */}}
{{- define "quorate.restoreVolumes" -}}
- name: data
  persistentVolumeClaim:
    claimName: data-{{ include "quorate.fullname" . }}-0
- name: backups
  persistentVolumeClaim:
    claimName: {{ quote .Values.backup.claimName }}
{{- end -}}
