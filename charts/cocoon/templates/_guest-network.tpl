{{/* YAML reads an unquoted Off as false. */}}
{{- define "cocoon.guestNetwork.mode" -}}
{{- if eq (toString .Values.node.guestNetwork.mode) "false" }}Off{{ else }}{{ .Values.node.guestNetwork.mode | default "Enforce" }}{{ end -}}
{{- end }}

{{/* The guests' subnets, with commas. The default fits only hosts whose network the chart creates. */}}
{{- define "cocoon.guestNetwork.cidrs" -}}
{{- if .Values.node.guestNetwork.cidrs }}{{ join "," .Values.node.guestNetwork.cidrs }}
{{- else if include "cocoon.hosts.enabled" . }}10.92.0.0/14
{{- else if and (eq (include "cocoon.guestNetwork.mode" .) "Enforce") (or .Values.node.enabled .Values.activator.enabled) }}
{{- fail "hosts that were prepared by hand need node.guestNetwork.cidrs, by which guests of different namespaces are kept apart. Set it to the guests' subnets on all hosts, as in --set 'node.guestNetwork.cidrs={10.90.0.0/16}'" }}
{{- end }}
{{- end }}

{{/* Variables of vk-cocoon. */}}
{{- define "cocoon.guestNetwork.env" -}}
{{- $g := .Values.node.guestNetwork -}}
- {name: VK_GUEST_NETWORK, value: {{ include "cocoon.guestNetwork.mode" . | quote }}}
{{- with include "cocoon.guestNetwork.cidrs" . }}
- {name: VK_GUEST_CIDRS, value: {{ quote . }}}
{{- end }}
{{- /* A range of all addresses says nothing of the cluster, and would close the internet. */}}
{{- range $key, $name := dict "nodeCIDRs" "VK_GUEST_NODE_CIDRS" "podCIDRs" "VK_GUEST_POD_CIDRS" }}
{{- with without (get $.Values.hosts $key | default list) "0.0.0.0/0" }}
- {name: {{ $name }}, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- range $key, $name := dict "clusterDNS" "VK_GUEST_CLUSTER_DNS" "clusterDomain" "VK_GUEST_CLUSTER_DOMAIN" "dnsPort" "VK_GUEST_DNS_PORT" }}
{{- with get $g $key }}
- {name: {{ $name }}, value: {{ . | quote }}}
{{- end }}
{{- end }}
{{- range $key, $name := dict "allow" "VK_GUEST_ALLOW" "metadataCIDRs" "VK_GUEST_METADATA_CIDRS" "dnsUpstreams" "VK_GUEST_DNS_UPSTREAMS" "credentialHeaders" "VK_CREDENTIAL_HEADERS" }}
{{- with get $g $key }}
- {name: {{ $name }}, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- if .Values.node.environmentNamespaces }}
- {name: VK_EGRESS_CA_SECRET, value: "{{ include "cocoon.node.namespace" . }}/cocoon-egress-ca"}
{{- end }}
{{- if include "cocoon.activator.enabled" . }}
- {name: VK_ACTIVATOR_NAMESPACE, value: {{ .Release.Namespace | quote }}}
{{- end }}
{{- end }}
