{{/* Takes a container, and returns its options by flag name. A flag overrides a QUORATE_ variable, which overrides an ETCD_ variable. */}}
{{- define "quorate.options" -}}
{{- $options := dict }}
{{- range $prefix := list "ETCD_" "QUORATE_" }}
  {{- range $.env }}
    {{- if and (hasPrefix $prefix .name) (or .value .valueFrom) }}
      {{- $_ := set $options (trimPrefix $prefix .name | lower | replace "_" "-") (.value | default "valueFrom" | toString) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range .args }}
  {{- $flag := trimPrefix "--" . | splitn "=" 2 }}
  {{- $_ := set $options $flag._0 ($flag._1 | default "") }}
{{- end }}
{{- toYaml $options }}
{{- end -}}

{{/*
Takes a list: the root context and a container. Returns "true" if the container has no root password, and a port of the
Service accepts clients without a certificate.
*/}}
{{- define "quorate.isOpen" -}}
{{- $options := include "quorate.options" (last .) | fromYaml }}
{{- $hasPassword := or (get $options "initial-root-password-file") (get $options "root-password") (get $options "root-password-file") }}
{{- $ports := list "2379" (include "quorate.extraClientPort" (first .)) | compact | join "|" }}
{{- $urls := print (get $options "listen-client-urls") "," (get $options "listen-client-http-urls") }}
{{- $hasPlaintext := regexMatch (printf `(?i)http://[^,]*:(%s)\b` $ports) $urls }}
{{- $requiresCertificate := and (get $options "trusted-ca-file") (not $hasPlaintext) }}
{{- if not (or $hasPassword $requiresCertificate) }}true{{ end }}
{{- end -}}

{{/* Fails if the Service would publish members without authentication outside Kubernetes, even during a rollout. */}}
{{- define "quorate.checkExposure" -}}
{{- $type := .Values.service.type }}
{{- if and (ne $type "ClusterIP") (not .Values.service.allowUnauthenticated) }}
  {{- if include "quorate.isOpen" (list . (include "quorate.memberSettings" . | fromYaml)) }}
    {{- include "quorate.fail" (list . (printf "service.type=%s publishes Quorate outside Kubernetes without authentication, so anyone who reaches the Service can read, change and delete all data. Set auth.rootPasswordSecret, or require client certificates on every client port. If you protect the Service in another way, add --set service.allowUnauthenticated=true" $type)) }}
  {{- end }}
  {{- /* The Service changes at once, but the pods keep their old settings until the rollout reaches them. */}}
  {{- $namespace := .Release.Namespace }}
  {{- $name := include "quorate.fullname" . }}
  {{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
  {{- $pods := dig "status" "replicas" 0 $set | int }}
  {{- if and $pods (eq (dig "spec" "type" "" (lookup "v1" "Service" $namespace $name)) "ClusterIP") }}
    {{- $isRollingOut := lt (dig "status" "updatedReplicas" 0 $set | int) $pods }}
    {{- if or $isRollingOut (include "quorate.isOpen" (list . (first $set.spec.template.spec.containers))) }}
      {{- include "quorate.fail" (list . (printf "service.type=%s would publish running pods that may not require authentication yet. Upgrade with --set service.type=ClusterIP first, and change the type once that rollout is complete" $type)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Fails for TLS values with which no cluster can start. */}}
{{- define "quorate.checkTls" -}}
{{- $tls := .Values.tls | default dict }}
{{- $name := include "quorate.fullname" . }}
{{- if has (int $tls.extraClientPort) (list 2379 2380 2381) }}
  {{- fail (printf "tls.extraClientPort is %d, but the members already use 2379 to 2381" (int $tls.extraClientPort)) }}
{{- end }}
{{- if and $tls.peerAllowedCommonNames (not $tls.peerSecret) (not (has $name $tls.peerAllowedCommonNames)) }}
  {{- fail (printf "tls.peerAllowedCommonNames must include %s, the common name of the certificate from cert-manager" $name) }}
{{- end }}
{{- end -}}
