{{/*
Fails for every value that differs from its default and has no effect. Each rule lists a condition, the setting that
meets it, and the defaults of the values that depend on it. Templates cannot read values.yaml, so the defaults are repeated.
*/}}
{{- define "quorate.checkEffects" -}}
{{- $tls := .Values.tls | default dict }}
{{- $hasCertManager := ($tls.certManager).enabled }}
{{- $hasBackups := (.Values.backup).claimName }}
{{- $alerts := .Values.prometheusRule | default dict }}
{{- $member := include "quorate.memberSettings" . | fromYaml }}
{{- $isOpen := include "quorate.isOpen" (list . $member) }}
{{- $hasTlsPort := (include "quorate.options" $member | fromYaml) | dig "listen-client-urls" "" | contains "https://" }}
{{- $rules := list
  (list false (printf "a parent chart that lists this dependency with `condition: %s.enabled`" .Chart.Name)
    (dict "enabled" true))
  (list (not .Values.image.digest) "an empty image.digest"
    (dict "image.tag" ""))
  (list (and (ne .Values.service.type "ClusterIP") $isOpen) "a NodePort or LoadBalancer Service for members without authentication"
    (dict "service.allowUnauthenticated" false))
  (list $hasTlsPort "an https URL in the --listen-client-urls of extraArgs"
    (dict "tls.clientSecret" ""))
  (list (include "quorate.clientSecret" .) "tls.clientSecret or tls.certManager.enabled"
    (dict "tls.clientCertAuth" true "tls.extraClientPort" 0))
  (list $tls.extraClientPort "tls.extraClientPort"
    (dict "tls.keepPlaintext" false))
  (list (include "quorate.peerSecret" .) "tls.peerSecret or tls.certManager.enabled"
    (dict "tls.peerAllowedCommonNames" list))
  (list (not (and $tls.clientSecret $tls.peerSecret)) "an empty tls.clientSecret or tls.peerSecret"
    (dict "tls.certManager.enabled" false))
  (list (and $hasCertManager (not $tls.clientSecret)) "tls.certManager.enabled and an empty tls.clientSecret"
    (dict "tls.certManager.issuerRef" dict "tls.certManager.extraDnsNames" list))
  (list $hasBackups "backup.claimName"
    (dict "backup.schedule" "0 3 * * *" "backup.keep" 7 "backup.timeoutMinutes" 60))
  (list (and $hasBackups $alerts.enabled) "backup.claimName and prometheusRule.enabled"
    (dict "backup.alertAfterHours" 26))
  (list (not (.Values.restore).allowMinority) "restore.allowMinority=false"
    (dict "restore.waitForMajority" false))
  (list .Values.networkPolicy.enabled "networkPolicy.enabled"
    (dict "networkPolicy.clients" list))
  (list (.Values.serviceMonitor).enabled "serviceMonitor.enabled"
    (dict "serviceMonitor.labels" dict))
  (list $alerts.enabled "prometheusRule.enabled"
    (dict "prometheusRule.labels" dict "prometheusRule.backupOnly" false))
  (list (or $hasBackups (not $alerts.backupOnly)) "backup.claimName, or prometheusRule.backupOnly=false"
    (dict "prometheusRule.enabled" false))
}}
{{- /* The upgrades before and after a restore clear restore.file, and keep its other values. */}}
{{- if .Release.IsInstall }}
  {{- $rules = append $rules (list (.Values.restore).file "restore.file" (dict "restore.bumpRevision" nil "restore.allowMinority" false)) }}
{{- end }}

{{- $problems := list }}
{{- range $rule := $rules }}
  {{- range $path, $default := last $rule }}
    {{- $value := $.Values }}
    {{- range splitList "." $path }}{{ $value = index ($value | default dict) . }}{{ end }}
    {{- $isChanged := and (not (kindIs "invalid" $value)) (ne (toJson $value) (toJson $default)) }}
    {{- if and $isChanged (not (first $rule)) }}
      {{- $problems = append $problems (printf "%s=%s has no effect: it needs %s. Set that, or remove the value" $path (toJson $value) (index $rule 1)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range .Values.extraVolumes }}
  {{- if eq (toString .name) "data" }}
    {{- $problems = append $problems "The volume \"data\" in extraVolumes has no effect, because that name is the member's claim. Rename or remove it" }}
  {{- end }}
{{- end }}
{{- if hasKey (include "quorate.options" $member | fromYaml) "storage-engine" }}
  {{- $problems = append $problems "--storage-engine and QUORATE_STORAGE_ENGINE were removed: delete the setting from extraArgs or extraEnv. Each member then converts its volume, which 0.11.0 cannot open afterward" }}
{{- end }}
{{- with $problems }}{{ fail (join "\n" .) }}{{ end }}
{{- end -}}
