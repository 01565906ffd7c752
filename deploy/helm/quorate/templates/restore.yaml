{{- /* Restores restore.file into the first member's volume. Helm changes the StatefulSet only after this hook has succeeded. */}}
{{- $file := (.Values.restore).file | default "" }}
{{- $name := include "quorate.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicaCount }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $isRestored := eq (dig "metadata" "annotations" "quorate/restored-file" "" $set) $file }}
{{- $majority := div (include "quorate.bootstrapSize" .) 2 | add1 }}
{{- $isMinority := and (gt $replicas 0) (lt $replicas $majority) }}
{{- $waits := not (.Values.restore).allowMinority }}
{{- if and (gt $replicas 0) (or (not $file) $isRestored) }}
  {{- include "quorate.checkStartAfterRestore" . }}
  {{- if and $waits $isMinority (dig "metadata" "annotations" "quorate/claims-before-restore" "" $set) }}
    {{- include "quorate.fail" (list $ (printf "The restored member waits for %d of the initial pods, but replicaCount is %d. Start with --set replicaCount=%d and then scale down. Or repeat the whole restore with --set restore.allowMinority=true" $majority $replicas $majority)) }}
  {{- end }}
{{- end }}

{{- if $file }}
{{- $firstClaim := printf "data-%s-0" $name }}
{{- $backupClaim := required "restore.file needs backup.claimName, the volume that holds the file" (.Values.backup).claimName }}

{{- $claims := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
  {{- $claims = append $claims .metadata.name }}
{{- end }}
{{- $otherClaims := include "quorate.otherClaims" . | fromJson }}
{{- $pods := list }}
{{- range (lookup "v1" "Pod" $namespace "").items }}
  {{- if regexMatch (printf "^%s-[0-9]+$" $name) .metadata.name }}
    {{- $pods = append $pods (printf "pod/%s" .metadata.name) }}
  {{- end }}
{{- end }}
{{- $isScaledUp := gt (dig "spec" "replicas" 0 $set | int) 0 }}

{{- if $isRestored }}
  {{- /* The user may expect a second restore of the same file, and has deleted volumes or is about to. */}}
  {{- $hasRun := not (dig "metadata" "annotations" "quorate/claims-before-restore" "" $set) }}
  {{- $lacksVolumes := or (not (has $firstClaim $claims)) (and $hasRun (gt $replicas 1) (not $otherClaims)) }}
  {{- if or (and $hasRun (eq $replicas 0)) (and (not $isScaledUp) $lacksVolumes) }}
    {{- include "quorate.fail" (list $ (printf "%s was restored before, and is not restored twice. To restore it again, first upgrade with --set replicaCount=0 --set restore.file= and then repeat this command. To scale without a restore, add --set restore.file=" $file)) }}
  {{- end }}
{{- else }}
  {{- /* Without access to the cluster, lookup finds nothing, and every later upgrade would restore again. */}}
  {{- if not (has $backupClaim $claims) }}
    {{- fail (printf "restore.file: the claim %s was not found in namespace %s. `helm template` and Argo CD cannot restore, because they do not read the cluster" $backupClaim $namespace) }}
  {{- end }}
  {{- $steps := list }}
  {{- if $isScaledUp }}
    {{- $steps = append $steps (printf "helm upgrade --namespace %s %s CHART --reuse-values --set replicaCount=0 --set restore.file=" $namespace .Release.Name) }}
  {{- end }}
  {{- with $pods }}
    {{- $steps = append $steps (printf "kubectl wait --namespace %s --for=delete %s --timeout=2m" $namespace (join " " .)) }}
  {{- end }}
  {{- with $steps }}
    {{- include "quorate.fail" (list $ (printf "restore.file replaces all data, so no member may run. Run this first:\n  %s" (join "\n  " .))) }}
  {{- end }}
  {{- if and (gt $replicas 0) $otherClaims }}
    {{- include "quorate.fail" (list $ "Other members have volumes with the old data. Repeat this command with --set replicaCount=0. After the restore has succeeded, delete those volumes and scale up") }}
  {{- end }}

{{- if not (has $firstClaim $claims) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $firstClaim }}
  labels:
    {{- include "quorate.mergeLabels" (list (include "quorate.selector" .) .Values.commonLabels) | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    # Matches none of Helm's policies. Without the annotation, Helm would apply before-hook-creation.
    helm.sh/hook-delete-policy: never
spec:
  {{- include "quorate.claimSpec" . | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    {{- include "quorate.helperLabels" (list . "restore") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # A failed Job stays for `kubectl logs`.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "quorate.mergeLabels" (list (include "quorate.helperLabels" (list . "restore")) .Values.podLabels) | nindent 8 }}
    spec:
      {{- include "quorate.helperPodSettings" . | nindent 6 }}
      containers:
        - name: restore
          {{- include "quorate.containerSettings" . | nindent 10 }}
          workingDir: /backups
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "scripts/restore.sh" | trim | nindent 14 }}
            - restore
          args:
            - {{ quote $file }}
            {{- /* A minority would wait for ever. It need not wait, because the checks above found no other member's volume. */}}
            - --wait-for-majority={{ and $waits (not $isMinority) }}
            {{- if not (kindIs "invalid" .Values.restore.bumpRevision) }}
            - --bump-revision={{ int64 .Values.restore.bumpRevision }}
            {{- else if .Values.smallRevisions }}
            - --small-revisions
            {{- end }}
            {{- range .Values.extraArgs }}
            {{- if regexMatch "^--(data-dir|peer-service)=" . }}
            - {{ quote . }}
            {{- end }}
            {{- end }}
          env:
            {{- include "quorate.mergeEnv" (list (include "quorate.restoreEnv" .) .Values.extraEnv) | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- $data := dict "name" "data" "mountPath" "/var/lib/quorate" }}
            {{- $backups := dict "name" "backups" "mountPath" "/backups" "readOnly" true }}
            {{- include "quorate.mergeLists" (list "mountPath" (list $data) .Values.extraVolumeMounts (list $backups)) | nindent 12 }}
      volumes:
        {{- include "quorate.mergeLists" (list "name" .Values.extraVolumes (include "quorate.restoreVolumes" . | fromYamlArray)) | nindent 8 }}
{{- end }}
{{- end }}
