{{- if and (include "cocoon.e2b.enabled" .) (not .Values.e2b.existingSecret) }}
{{- $labels := include "cocoon.e2b.labels" . }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace "cocoon-e2b" | dig "data" "secret" "" }}
apiVersion: v1
kind: Secret
metadata:
  name: cocoon-e2b
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  annotations: {{- include "cocoon.keep" . | nindent 4 }}
{{- if or $stored (lookup "v1" "Namespace" "" "kube-system") }}
# A new value would invalidate all API keys.
immutable: true
data:
  secret: {{ $stored | default (randAlphaNum 64 | b64enc) | quote }}
{{- else }}
{{- /* Without a cluster, each render would generate another value. So a Job writes the first one in the cluster. */}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: cocoon-e2b-secret, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: cocoon-e2b-secret, namespace: {{ .Release.Namespace }}}
rules:
- {apiGroups: [""], resources: [secrets], resourceNames: [cocoon-e2b], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: cocoon-e2b-secret, namespace: {{ .Release.Namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: cocoon-e2b-secret}
subjects:
- {kind: ServiceAccount, name: cocoon-e2b-secret, namespace: {{ .Release.Namespace }}}
---
{{- $pod := include "cocoon.e2b.secretPod" . }}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's pod cannot be edited, so each version of it has its own name.
  name: cocoon-e2b-secret-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  template:
    spec: {{- $pod | nindent 6 }}
{{- end }}
{{- end }}

{{- define "cocoon.e2b.secretPod" -}}
serviceAccountName: cocoon-e2b-secret
restartPolicy: OnFailure
imagePullSecrets: {{ .Values.imagePullSecrets | default list | toJson }}
nodeSelector: {{ .Values.e2b.nodeSelector | default .Values.operator.nodeSelector | toJson }}
tolerations: {{ .Values.e2b.tolerations | default .Values.operator.tolerations | toJson }}
securityContext: {{- include "cocoon.restricted.pod" . | nindent 2 }}
containers:
- name: generate
  image: {{ include "cocoon.e2b.image" . | quote }}
  imagePullPolicy: {{ .Values.e2b.image.pullPolicy }}
  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
  securityContext: {{- include "cocoon.restricted.container" . | nindent 4 }}
  workingDir: /var/run/secrets/kubernetes.io/serviceaccount
  command:
  - /usr/bin/python3
  - -Ic
  - |
    import http.client, json, os, secrets, ssl, sys
    api = http.client.HTTPSConnection(os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"]),
                                      timeout=30, context=ssl.create_default_context(cafile="ca.crt"))
    def patch(*steps):
        api.request("PATCH", "/api/v1/namespaces/{{ .Release.Namespace }}/secrets/cocoon-e2b", json.dumps(steps),
                    {"Authorization": "Bearer " + open("token").read(), "Content-Type": "application/json-patch+json"})
        response = api.getresponse()
        if response.status != 200:
            sys.exit(f"fill the Secret cocoon-e2b: {response.read().decode()}; or create your own, and set e2b.existingSecret")
        return json.load(response)
    if not patch().get("data"):
        patch({"op": "test", "path": "/data", "value": None}, {"op": "add", "path": "/immutable", "value": True},
              {"op": "add", "path": "/stringData", "value": {"secret": secrets.token_hex(32)}})
{{- end }}
