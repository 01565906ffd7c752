{{/* These templates add the user's values to the chart's. Server-side apply rejects an object that has a name twice. */}}

{{/* Takes a list: the chart's labels as YAML, and the user's labels, which win. */}}
{{- define "quorate.mergeLabels" -}}
{{- $labels := first . | fromYaml }}
{{- range $key, $value := last . }}{{ $_ := set $labels $key $value }}{{ end }}
{{- toYaml $labels }}
{{- end -}}

{{/* Takes a list: the field that identifies an item, and then lists of items. Keeps the last item with each identity. */}}
{{- define "quorate.mergeLists" -}}
{{- $field := first . }}
{{- $merged := list }}
{{- $latest := dict }}
{{- range $items := rest . }}
  {{- range $item := $items }}
    {{- $key := get $item $field | toString }}
    {{- $merged = append (without $merged (get $latest $key)) $item }}
    {{- $_ := set $latest $key $item }}
  {{- end }}
{{- end }}
{{- toYaml $merged }}
{{- end -}}

{{/*
Takes a list: the chart's variables as YAML, and the user's variables. The last definition of a name wins.
Kubernetes expands $(NAME) to the preceding definition, so a replaced definition that is referenced stays under an alias.
*/}}
{{- define "quorate.mergeEnv" -}}
{{- $merged := list }}
{{- $latest := dict }}
{{- range $position, $variable := concat (first . | fromYamlArray) (last . | default list | deepCopy) }}
  {{- $name := $variable.name }}
  {{- $replaced := get $latest $name }}
  {{- $isRepetition := and (deepEqual $replaced $variable) (not (contains "$(" (toString $variable.value))) }}
  {{- if not $isRepetition }}
    {{- $merged = append $merged $variable }}
    {{- $_ := set $latest $name $variable }}
    {{- if $replaced }}
      {{- $alias := printf "REPLACED_%d_%s" $position $name }}
      {{- $_ := set $replaced "name" $alias }}
      {{- $isInScope := false }}
      {{- range $merged }}
        {{- if and $isInScope (kindIs "string" .value) }}
          {{- $_ := set . "value" (include "quorate.renameReferences" (list .value $name $alias)) }}
        {{- end }}
        {{- $isInScope = or $isInScope (eq .name $alias) }}
      {{- end }}
      {{- if not (toJson $merged | contains (printf "$(%s)" $alias)) }}
        {{- $merged = without $merged $replaced }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toYaml $merged }}
{{- end -}}

{{/* Takes a list: a text, OLD and NEW. Replaces $(OLD) with $(NEW), but not the escaped form $$(OLD). */}}
{{- define "quorate.renameReferences" -}}
{{- $parts := list }}
{{- range first . | splitList "$$" }}
  {{- $parts = append $parts (replace (printf "$(%s)" (index $ 1)) (printf "$(%s)" (index $ 2)) .) }}
{{- end }}
{{- join "$$" $parts }}
{{- end -}}
