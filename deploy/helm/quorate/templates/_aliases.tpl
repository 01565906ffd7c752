{{/*
Detects two aliases of this chart whose Services would select each other's pods. It fails if one of them is known to be
new. Otherwise it returns a warning annotation, because earlier charts accepted these values.
A subchart cannot read the values of another, so each alias registers in .Release, a map that all subcharts share.
*/}}
{{- define "quorate.selectorWarning" -}}
{{- $key := print "quorate/selector/" (include "quorate.selectorName" .) }}
{{- $name := include "quorate.fullname" . }}
{{- /* The schemas of earlier charts reject both values. */}}
{{- $isNew := or .Values.enabled .Values.selectorName }}
{{- with $other := get .Release $key }}
  {{- /* Without access to Kubernetes, as in `helm template`, lookup returns an empty map instead of a list. */}}
  {{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace "" }}
    {{- $installed := list }}
    {{- range .items }}{{ $installed = append $installed .metadata.name }}{{ end }}
    {{- $isNew = or $isNew (not (has $name $installed)) (not (has $other.name $installed)) }}
  {{- end }}
  {{- $problem := printf "%s and %s have the same selector, so their Services mix two clusters. Set a different selectorName for one of them: see \"Install as a subchart\" in the Kubernetes guide" $name $other.name }}
  {{- if or $isNew $other.isNew }}{{ fail $problem }}{{ end }}
  {{- toYaml (dict "quorate/warning" $problem) }}
{{- end }}
{{- $_ := set .Release $key (dict "name" $name "isNew" $isNew) }}
{{- end -}}
