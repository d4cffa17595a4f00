{{- /* Empty for Off, which YAML reads as false unless it is quoted. */}}
{{- define "cocoon.encryption.mode" -}}
{{- $mode := .Values.encryption.mode | default "Off" }}
{{- if ne $mode "Off" }}{{ $mode }}{{ end }}
{{- end }}

{{- define "cocoon.encryption.namespace" -}}
{{- .Values.encryption.keyNamespace }}
{{- end }}
