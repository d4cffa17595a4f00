{{- if include "cocoon.hosts.enabled" . }}
{{- $range := include "cocoon.hosts.range" . }}
{{- $directory := printf "--directory=%s" .Values.hosts.directory | quote -}}
# On every node, because the pods of any node may connect to guests.
{{ include "cocoon.hosts.daemonSet" (list . "cocoon-network" "NotIn") }}
      containers:
      - name: network
        {{- include "cocoon.hosts.container" . | nindent 8 }}
        args:
        - network
        - {{ $directory }}
        - --node=$(NODE_NAME)
        - --namespace={{ include "cocoon.node.namespace" . }}
        - --range={{ $range }}
        - --mtu={{ .Values.hosts.mtu }}
        {{- with .Values.hosts.podCIDRs }}
        - --pod-cidrs={{ join "," . }}
        {{- end }}
        - --dns-port={{ .Values.node.guestNetwork.dnsPort }}
        env:
        {{- include "cocoon.hosts.env" . | nindent 8 }}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        # A failure puts the cause into the pod's events.
        readinessProbe:
          exec: {command: [/usr/bin/cocoon-host, status, {{ $directory }}]}
          periodSeconds: 15
          timeoutSeconds: 15
        volumeMounts:
        {{- include "cocoon.hosts.mounts" . | nindent 8 }}
        - {name: xtables-lock, mountPath: /run/xtables.lock}
---
# On nodes with the label cocoonstack.io/vm-host=remove. A pod is Ready once its node is clean.
{{ include "cocoon.hosts.daemonSet" (list . "cocoon-removal" "In") }}
      {{- include "cocoon.registry.volumes" . | nindent 6 }}
      dnsPolicy: ClusterFirstWithHostNet
      hostPID: true
      initContainers:
      # The operator reads their exit statuses, and lets the agent and cocoon-network leave once `check` has passed.
      {{- range list "check" "remove" }}
      - name: {{ . }}
        {{- include "cocoon.hosts.container" $ | nindent 8 }}
        args: [{{ . }}, {{ $directory }}]
        env:
        {{- include "cocoon.hosts.env" $ | nindent 8 }}
        {{- include "cocoon.registry.env" $ | nindent 8 }}
        volumeMounts:
        {{- include "cocoon.hosts.mounts" $ | nindent 8 }}
        {{- include "cocoon.registry.mounts" $ | nindent 8 }}
        - {name: xtables-lock, mountPath: /run/xtables.lock}
      {{- end }}
      containers:
      - name: removed
        image: {{ include "cocoon.image" (list .Values.operator.image .) | quote }}
        imagePullPolicy: {{ .Values.operator.image.pullPolicy }}
        args: [guard]
        resources:
          requests: {cpu: 1m, memory: 8Mi}
        securityContext: {{- include "cocoon.restricted.container" . | nindent 10 }}
{{- end }}
