{{- /* Empty for Off, which YAML reads as false unless it is quoted. The values of 0.2.0 have no `encryption`. */}}
{{- define "cocoon.encryption.mode" -}}
{{- $mode := (.Values.encryption | default dict).mode | default "Off" }}
{{- if ne $mode "Off" }}{{ $mode }}{{ end }}
{{- end }}

{{- define "cocoon.encryption.namespace" -}}
{{- (.Values.encryption | default dict).keyNamespace | default "cocoon-keys" }}
{{- end }}
