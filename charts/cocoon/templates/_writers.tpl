{{/* files/writers.txt as JSON: {"rows": [{kind, place, key, writer, users}], "prefixes": [...]}. */}}
{{- define "cocoon.writers" -}}
{{- $rows := list -}}{{- $prefixes := list -}}
{{- range .Files.Lines "files/writers.txt" -}}
{{- if and (trim .) (not (hasPrefix "#" .)) -}}
{{- $c := append (regexSplit " +" (trim .) -1) "" -}}
{{- $rows = append $rows (dict "kind" (index $c 0) "place" (index $c 1) "key" (index $c 2) "writer" (index $c 3) "users" (index $c 4)) -}}
{{- $prefixes = append $prefixes (regexFind "^(.+[.])?cocoonstack[.]io/" (index $c 2)) -}}
{{- end -}}
{{- end -}}
{{- dict "rows" $rows "prefixes" ($prefixes | compact | uniq) | toJson -}}
{{- end }}

{{/* CEL: a list of keys. Arguments: the table, a kind, a place, a column, and the value that the column must have. */}}
{{- define "cocoon.cel.keys" -}}
{{- $keys := list -}}
{{- range (index $ 0).rows -}}
{{- if and (eq .kind (index $ 1)) (eq .place (index $ 2)) (eq (get . (index $ 3)) (index $ 4)) -}}
{{- $keys = append $keys .key -}}
{{- end -}}
{{- end -}}
{{- toJson $keys -}}
{{- end }}

{{/* CEL: does the key k have one of our prefixes? The argument is the table. */}}
{{- define "cocoon.cel.isOurs" -}}
({{ range $i, $prefix := .prefixes }}{{ if $i }} || {{ end }}k.startsWith('{{ $prefix }}'){{ end }})
{{- end }}

{{/* Variables of a policy: the maps labels and labelsBefore, and labelsChanged, the keys that the request adds, changes
     or removes. Likewise for annotations. */}}
{{- define "cocoon.cel.changes" -}}
{{- range list "labels" "annotations" }}
- name: {{ . }}
  expression: dyn(object.metadata).?{{ . }}.orValue({})
- name: {{ . }}Before
  expression: "request.operation == 'CREATE' ? {} : dyn(oldObject.metadata).?{{ . }}.orValue({})"
- name: {{ . }}Changed
  expression: >-
    variables.{{ . }} == variables.{{ . }}Before ? [] :
    variables.{{ . }}.filter(k, !(k in variables.{{ . }}Before) || variables.{{ . }}Before[k] != variables.{{ . }}[k]) +
    variables.{{ . }}Before.filter(k, !(k in variables.{{ . }}))
{{- end }}
{{- end }}

{{/* CEL: does an update leave this field as it is? The argument is its path. */}}
{{- define "cocoon.cel.unchanged" -}}
dyn(object).?{{ replace "." ".?" . }} == dyn(oldObject).?{{ replace "." ".?" . }}
{{- end }}

{{/* CEL: does this request update only a pod's status and the node's annotations? The argument is the table.
     The API server converts both pods once for a policy's match conditions, and three more times if they match. So the
     policies do not match such a report when their validations would accept it. The bound keeps within CEL's cost limit. */}}
{{- define "cocoon.cel.isReport" -}}
{{- $keys := include "cocoon.cel.keys" (list . "Pod" "annotation" "writer" "node") -}}
request.operation == 'UPDATE' &&
{{- range list "spec" "metadata.ownerReferences" "metadata.finalizers" "metadata.labels" }}
{{ include "cocoon.cel.unchanged" . }} &&
{{- end }}
[dyn(object.metadata).?annotations.orValue({})].all(now, [dyn(oldObject.metadata).?annotations.orValue({})].all(before,
size(now) + size(before) <= 256 && (now == before ||
now.all(k, now[?k] == before[?k] || k in {{ $keys }}) &&
before.all(k, k in now || k in {{ $keys }}))))
{{- end }}

{{/* A binding, and its policy up to "spec:". Arguments: the root, the name. */}}
{{- define "cocoon.policy" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ index . 1 }}
  labels: {{- include "cocoon.labels" (index . 0) | nindent 4 }}
spec:
  policyName: {{ index . 1 }}
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ index . 1 }}
  labels: {{- include "cocoon.labels" (index . 0) | nindent 4 }}
{{- end }}
