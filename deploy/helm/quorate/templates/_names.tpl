{{/* Fails for a release name that gives invalid objects, and for two aliases of this chart that would share names or pods. */}}
{{- define "quorate.checkNames" -}}
{{- $name := include "quorate.fullname" . }}
{{- /* A pod's label controller-revision-hash adds 11 characters to the name, and may have 63. */}}
{{- $isLabel := regexMatch "^[a-z0-9]([-a-z0-9]{0,50}[a-z0-9])?$" $name }}
{{- /* Some Kubernetes clusters accept a Service whose name starts with a digit. */}}
{{- $hasValidStart := or (regexMatch "^[a-z]" $name) (and $isLabel (lookup "v1" "Service" .Release.Namespace $name)) }}
{{- $isString := kindIs "string" (print "name: " $name | fromYaml).name }}
{{- if not (and $isLabel $hasValidStart $isString) }}
  {{- include "quorate.fail" (list . (printf "%q cannot name the objects. The name must start with a letter, have at most 52 lower-case letters, digits and hyphens, and be no YAML keyword. Choose another release name, or add --set fullnameOverride=NAME" $name)) }}
{{- end }}

{{- /* A subchart cannot read the values of another, so each alias registers in .Release, a map that all subcharts share. */}}
{{- $key := print "quorate/selector/" (include "quorate.selectorName" .) }}
{{- with get .Release $key }}
  {{- include "quorate.fail" (list $ (printf "%s and %s have the same selector, so their Services mix two clusters. Give the new cluster its own, as in --set selectorName=%s. If both are installed, see \"Install as a subchart\" in the Kubernetes guide" $name . $name)) }}
{{- end }}
{{- $_ := set .Release $key $name }}

{{- $objects := list (print "StatefulSet " $name) }}
{{- if (.Values.backup).claimName }}
  {{- $objects = append $objects (print "CronJob " (include "quorate.backupName" .)) }}
{{- end }}
{{- range $object := $objects }}
  {{- with get $.Release (print "quorate/object/" $object) }}
    {{- include "quorate.fail" (list $ (printf "The aliases %s and %s both create the %s. Give the new cluster its own name with --set fullnameOverride=NAME" $.Chart.Name . $object)) }}
  {{- end }}
  {{- $_ := set $.Release (print "quorate/object/" $object) $.Chart.Name }}
{{- end }}
{{- end -}}
