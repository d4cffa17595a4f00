{{/* node.guestNetwork is absent after `helm upgrade --reuse-values`, and YAML reads an unquoted Off as false. */}}
{{- define "cocoon.guestNetwork.mode" -}}
{{- $mode := (.Values.node.guestNetwork | default dict).mode -}}
{{- if eq (toString $mode) "false" }}Off{{ else }}{{ $mode | default "Audit" }}{{ end -}}
{{- end }}

{{/* Variables of vk-cocoon. */}}
{{- define "cocoon.guestNetwork.env" -}}
{{- $g := .Values.node.guestNetwork | default dict -}}
- {name: VK_GUEST_NETWORK, value: {{ include "cocoon.guestNetwork.mode" . | quote }}}
{{- range $key, $name := dict "isolateNamespaces" "VK_GUEST_ISOLATE_NAMESPACES" "protectHost" "VK_GUEST_PROTECT_HOST" "clusterDNS" "VK_GUEST_CLUSTER_DNS" "clusterDomain" "VK_GUEST_CLUSTER_DOMAIN" "nxdomain" "VK_GUEST_DNS_NXDOMAIN" "dnsPort" "VK_GUEST_DNS_PORT" }}
{{- with get $g $key }}
- {name: {{ $name }}, value: {{ . | quote }}}
{{- end }}
{{- end }}
{{- range $key, $name := dict "cidrs" "VK_GUEST_CIDRS" "allow" "VK_GUEST_ALLOW" "dnsUpstreams" "VK_GUEST_DNS_UPSTREAMS" "credentialHeaders" "VK_CREDENTIAL_HEADERS" }}
{{- with get $g $key }}
- {name: {{ $name }}, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- if kindIs "slice" $g.metadataCIDRs }}
- {name: VK_GUEST_METADATA_CIDRS, value: {{ join "," $g.metadataCIDRs | default "none" | quote }}}
{{- end }}
{{- if .Values.node.environmentNamespaces }}
- {name: VK_EGRESS_CA_SECRET, value: "{{ include "cocoon.node.namespace" . }}/cocoon-egress-ca"}
{{- end }}
{{- if include "cocoon.activator.enabled" . }}
- {name: VK_ACTIVATOR_NAMESPACE, value: {{ .Release.Namespace | quote }}}
{{- end }}
{{- end }}
