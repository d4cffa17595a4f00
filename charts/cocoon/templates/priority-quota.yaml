{{- if .Values.priorityClassQuota }}
{{- range uniq (list .Release.Namespace (include "cocoon.node.namespace" .)) }}
---
# GKE admits pods of the system priority classes only where a quota names those classes.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: cocoon-critical-pods
  namespace: {{ . }}
  labels: {{- include "cocoon.labels" $ | nindent 4 }}
spec:
  hard: {pods: 100k}
  scopeSelector:
    matchExpressions:
    - {scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}
{{- end }}
{{- end }}
