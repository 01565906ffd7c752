{{- if ((.Values.tls).certManager).enabled }}
{{- $name := include "quorate.fullname" . }}
{{- $labels := include "quorate.labels" . }}
{{- $domain := include "quorate.domain" . }}
{{- $service := printf "%s.%s" $name .Release.Namespace }}
{{- $pods := printf "*.%s-headless" $name }}
{{- $settings := .Values.tls.certManager }}

{{- $ports := dict }}
{{- if not .Values.tls.clientSecret }}
  {{- /* localhost is for `kubectl port-forward`. */}}
  {{- $names := list $name $service (printf "%s.svc" $service) (printf "%s.%s" $name $domain) $pods (printf "%s.%s" $pods $domain) "localhost" }}
  {{- $_ := set $ports "client" (dict "names" (concat $names ($settings.extraDnsNames | default list)) "issuerRef" $settings.issuerRef) }}
{{- end }}
{{- if not .Values.tls.peerSecret }}
  {{- $_ := set $ports "peer" (dict "names" (list $pods)) }}
{{- end }}

{{- range $port, $certificate := $ports }}
{{- $authority := printf "%s-%s-ca" $name $port }}
{{- if not $certificate.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $authority }}-signer
  labels:
    {{- $labels | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $authority }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  isCA: true
  commonName: {{ $authority }}
  secretName: {{ $authority }}
  duration: 87600h
  # A new key would invalidate every certificate that the CA has issued.
  privateKey:
    rotationPolicy: Never
  issuerRef:
    name: {{ $authority }}-signer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $authority }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  ca:
    secretName: {{ $authority }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $port }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  commonName: {{ $name }}
  secretName: {{ include (printf "quorate.%sSecret" $port) $ }}
  dnsNames:
    {{- toYaml $certificate.names | nindent 4 }}
  # Members and quoratectl also present the certificate as clients.
  usages: [digital signature, key encipherment, server auth, client auth]
  issuerRef:
    {{- $certificate.issuerRef | default (dict "name" $authority) | toYaml | nindent 4 }}
{{- end }}
{{- end }}
