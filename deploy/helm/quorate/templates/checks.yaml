{{- /* Renders no object. It fails for values that the schema cannot judge. */}}
{{- include "quorate.checkNames" . }}
{{- include "quorate.checkEffects" . }}
{{- include "quorate.checkTls" . }}
{{- include "quorate.checkExposure" . }}
