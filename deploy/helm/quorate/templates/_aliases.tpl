{{/*
Fails for two aliases of this chart whose Services would select each other's pods.
A subchart cannot read the values of another, so each alias registers in .Release, a map that all subcharts share.
*/}}
{{- define "quorate.checkSelector" -}}
{{- $key := print "quorate/selector/" (include "quorate.selectorName" .) }}
{{- $name := include "quorate.fullname" . }}
{{- with get .Release $key }}
  {{- include "quorate.fail" (list $ (printf "%s and %s have the same selector, so their Services mix two clusters. Give the new cluster its own, as in --set selectorName=%s. If both are installed, see \"Install as a subchart\" in the Kubernetes guide" $name . $name)) }}
{{- end }}
{{- $_ := set .Release $key $name }}
{{- end -}}
