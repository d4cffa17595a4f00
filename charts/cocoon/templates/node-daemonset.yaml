{{- if .Values.node.enabled }}
{{- $prepared := "" }}
{{- if include "cocoon.hosts.enabled" . }}{{ $prepared = .Values.hosts.directory }}{{ end }}
{{- $path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" }}
{{- $isQemu := false }}
{{- if $prepared }}{{ $isQemu = eq (include "cocoon.hosts.runtime" .) "qemu" }}{{ end }}
{{- $qemuEnv := dict "COCOON_QEMU_MACHINE" "pc-q35-10.0" }}
{{- $extraEnv := list }}
{{- range .Values.node.extraEnv }}
{{- $qemuEnv = omit $qemuEnv .name }}
{{- if and $prepared (has .name (list "VK_COCOON_BIN" "COCOON_CNI_CONF_DIR" "COCOON_CNI_BIN_DIR" "COCOON_LOG_DIR")) }}
{{- fail (printf "the chart sets %s on the hosts that it prepares: set hosts.prepare=false if you prepared yours by hand, or else remove it from node.extraEnv" .name) }}
{{- else if and $prepared (eq .name "PATH") }}{{ $path = .value | default $path }}
{{- else }}{{ $extraEnv = append $extraEnv . }}
{{- end }}
{{- end }}
{{- $selector := .Values.node.nodeSelector | default dict }}
{{- $n := .Values.node -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: vk-cocoon
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: vk-cocoon}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: {{ $n.maxUnavailable }}}
  template:
    metadata:
      labels:
        {{- include "cocoon.node.labels" . | nindent 8 }}
        {{- with $n.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with $n.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: vk-cocoon
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with $n.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # hostNetwork: guests are pinged on the host's bridge; the kubelet API and the metrics listen on the host's address.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # hostPID: VMs belong to pid 1's namespaces and outlive this pod; their stats are read from /proc.
      hostPID: true
      enableServiceLinks: false
      # The time for hibernating the VMs in a kubelet's graceful node shutdown. A restart takes about 30 s at most.
      terminationGracePeriodSeconds: {{ $n.terminationGracePeriodSeconds }}
      {{- with $prepared | empty | ternary $selector (omit $selector "cocoonstack.io/vm-host") }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations:
      # Only the agent can move the guests off a host that an autoscaler drains, or disconnect the old VMs of a host that was
      # failed over while it ran. These are not values, so node.tolerations cannot drop them.
      - {key: karpenter.sh/disrupted, operator: Exists}
      - {key: karpenter.sh/disruption, operator: Exists}
      - {key: ToBeDeletedByClusterAutoscaler, operator: Exists}
      - {key: node.kubernetes.io/out-of-service, operator: Exists}
      {{- with $n.tolerations }}{{ toYaml . | nindent 6 }}{{ end }}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            # Never onto one of the virtual Nodes themselves.
            - matchExpressions:
              - {key: type, operator: NotIn, values: [virtual-kubelet]}
      {{- if $prepared }}
              {{- if hasKey $selector "cocoonstack.io/vm-host" }}
              - {key: cocoonstack.io/vm-host, operator: In, values: [{{ get $selector "cocoonstack.io/vm-host" | quote }}]}
              {{- else }}
              - {key: cocoonstack.io/vm-host, operator: NotIn, values: [remove]}
              {{- end }}
            {{- include "cocoon.hosts.untilRemoval" . | nindent 12 }}
      initContainers:
      - name: install
        {{- include "cocoon.hosts.container" . | nindent 8 }}
        args: [install, "--directory={{ $prepared }}"{{ if $isQemu }}, --runtime=qemu{{ end }}]
        env: {{- include "cocoon.hosts.env" . | nindent 8 }}
        volumeMounts: {{- include "cocoon.hosts.mounts" . | nindent 8 }}
      {{- end }}
      containers:
      - name: vk-cocoon
        image: {{ include "cocoon.image" (list $n.image .) | quote }}
        imagePullPolicy: {{ $n.image.pullPolicy }}
        env:
        - name: HOST_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        # A Node of its own beside that of the host's kubelet.
        - {name: VK_NODE_NAME, value: "{{ $n.namePrefix }}$(HOST_NODE_NAME){{ $n.nameSuffix }}"}
        {{- if .Values.autoscaling.nodePools }}
        - {name: VK_AUTOSCALING, value: "true"}
        {{- end }}
        {{- if include "cocoon.followsHosts" . }}
        - {name: VK_HOST_NODE_NAME, value: "$(HOST_NODE_NAME)"}
        {{- end }}
        {{- if not $n.hibernateOnShutdown }}
        - {name: VK_HIBERNATE_ON_SHUTDOWN, value: "false"}
        {{- end }}
        - name: VK_NODE_IP
          valueFrom: {fieldRef: {fieldPath: status.hostIP}}
        - {name: VK_HOST_NAMESPACES, value: "1"}
        - {name: VK_NODE_POOL, value: {{ $n.pool | quote }}}
        - {name: VK_SNAPSHOT_CPU_CLASS, value: {{ $n.snapshotCpuClass | quote }}}
        {{- if ne $n.cpuModel "host" }}
        - {name: COCOON_QEMU_CPU_MODEL, value: {{ $n.cpuModel | quote }}}
        {{- end }}
        - {name: VK_KUBELET_PORT, value: {{ $n.kubeletPort | quote }}}
        - {name: VK_METRICS_ADDR, value: ":{{ $n.metricsPort }}"}
        - {name: VK_PEER_ADDR, value: ":{{ $n.peerPort }}"}
        {{- if or $n.servingCertificateRequest $n.approveCertificates }}
        - {name: VK_SERVING_CSR, value: "1"}
        {{- end }}
        - {name: VK_LOG_LEVEL, value: {{ $n.logLevel | quote }}}
        - {name: LOG_FORMAT, value: {{ $n.logFormat | quote }}}
        - {name: VK_RESERVE_PERCENT, value: {{ $n.reservePercent | quote }}}
        {{- if ne $n.restoreMode "auto" }}
        - {name: VK_RESTORE_MODE, value: {{ $n.restoreMode }}}
        {{- end }}
        {{- if ne $n.snapshotBaseCheck "deferred" }}
        - {name: SNAPSHOT_BASE_CHECK, value: {{ $n.snapshotBaseCheck }}}
        {{- end }}
        {{- if not (has (toString $n.copyIntervalSeconds) (list "3600" "<nil>")) }}
        - {name: VK_COPY_INTERVAL_SECONDS, value: {{ int $n.copyIntervalSeconds | quote }}}
        {{- end }}
        {{- with include "cocoon.encryption.mode" . }}
        - {name: SNAPSHOT_ENCRYPTION, value: {{ . }}}
        - {name: SNAPSHOT_KEY_NAMESPACE, value: {{ include "cocoon.encryption.namespace" $ | quote }}}
        {{- end }}
        {{- with $n.hibernateMethod }}
        - {name: VK_HIBERNATE_METHOD, value: {{ . | quote }}}
        {{- end }}
        {{- if not $n.snapshotOwnerCheck }}
        - {name: VK_SNAPSHOT_OWNER_CHECK, value: "false"}
        {{- end }}
        {{- range $list, $name := dict "vmNames" "VK_ALLOWED_VM_NAMES" "directories" "VK_ALLOWED_DIRECTORIES" "imageURLs" "VK_ALLOWED_IMAGE_URLS" "imageRegistries" "VK_ALLOWED_IMAGE_REGISTRIES" "networks" "VK_ALLOWED_NETWORKS" "staticIPs" "VK_ALLOWED_STATIC_IPS" }}
        {{- with get $n.allowed $list }}
        - {name: {{ $name }}, value: {{ join "," . | quote }}}
        {{- end }}
        {{- end }}
        {{- with and $prepared (eq ($n.defaultNetwork | default "auto") "auto") | empty | ternary $n.defaultNetwork "cocoon-guests" }}
        - {name: VK_DEFAULT_NETWORK, value: {{ . | quote }}}
        {{- end }}
        {{- include "cocoon.guestNetwork.env" . | nindent 8 }}
        {{- with $prepared }}
        - {name: VK_COCOON_BIN, value: "{{ . }}/tools/bin/cocoon"}
        - {name: PATH, value: {{ printf "%s/tools/bin:%s/hypervisor:%s" . . $path | quote }}}
        - {name: COCOON_CNI_CONF_DIR, value: "{{ . }}/cni"}
        - {name: COCOON_CNI_BIN_DIR, value: "{{ . }}/tools/cni"}
        - {name: COCOON_LOG_DIR, value: "{{ $n.rootDirectory }}/log"}
        {{- else }}
        - {name: VK_COCOON_BIN, value: {{ $n.cocoonBinary | quote }}}
        {{- end }}
        {{- if $isQemu }}
        {{- range $name, $value := $qemuEnv }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
        {{- end }}
        - {name: COCOON_ROOT_DIR, value: {{ $n.rootDirectory | quote }}}
        - {name: COCOON_RUN_DIR, value: "{{ $n.rootDirectory }}/run"}
        - {name: VK_STAGING_DIR, value: "{{ $n.rootDirectory }}/vk-staging"}
        - {name: VK_LEASES_PATH, value: "{{ $n.rootDirectory }}/net/leases.json"}
        - {name: VK_COCOON_SNAPSHOT_DIR, value: "{{ $n.rootDirectory }}/snapshot/localfile"}
        - {name: VK_COCOON_NET_CONTROL_SOCKET, value: "{{ $n.networkRunDirectory }}/control.sock"}
        - {name: COCOON_CGROUP_PARENT, value: {{ $n.cgroupParent | quote }}}
        {{- if $n.tlsSecret }}
        - {name: VK_TLS_CERT, value: /etc/cocoon/vk/tls/tls.crt}
        - {name: VK_TLS_KEY, value: /etc/cocoon/vk/tls/tls.key}
        {{- else if $n.hostKubeletCertificate }}
        - {name: VK_TLS_CERT, value: {{ $n.hostKubeletCertificate | quote }}}
        - {name: VK_TLS_KEY, value: {{ $n.hostKubeletCertificate | quote }}}
        {{- end }}
        {{- include "cocoon.registry.env" . | nindent 8 }}
        {{- with $extraEnv }}{{ toYaml . | nindent 8 }}{{ end }}
        ports:
        - {name: kubelet, containerPort: {{ $n.kubeletPort }}, hostPort: {{ $n.kubeletPort }}, protocol: TCP}
        - {name: metrics, containerPort: {{ $n.metricsPort }}, hostPort: {{ $n.metricsPort }}, protocol: TCP}
        - {name: peers, containerPort: {{ $n.peerPort }}, hostPort: {{ $n.peerPort }}, protocol: TCP}
        terminationMessagePolicy: FallbackToLogsOnError
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
          initialDelaySeconds: 30
          periodSeconds: 20
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          initialDelaySeconds: 1
          periodSeconds: 5
        resources: {{- toYaml $n.resources | nindent 10 }}
        securityContext:
          # Privileged: the cocoon CLI is started in the host's mount, network, UTS, IPC and cgroup namespaces (CAP_SYS_ADMIN),
          # and pings are raw sockets (CAP_NET_RAW). What it starts makes namespaces, TAP devices and opens /dev/kvm.
          privileged: true
          runAsUser: 0
          readOnlyRootFilesystem: true
        volumeMounts:
        # cocoon's data, at the same path as on the host, since both sides name files to each other: VM records, serial
        # consoles, snapshots, the spool of transfers and the lock against a second agent.
        - {name: root, mountPath: {{ $n.rootDirectory }}, mountPropagation: HostToContainer}
        # The control socket of cocoon-net, to release leases.
        - {name: net, mountPath: {{ $n.networkRunDirectory }}}
        # Stats of the VMs.
        - {name: cgroup, mountPath: /sys/fs/cgroup, readOnly: true}
        {{- if $n.tlsSecret }}
        - {name: tls, mountPath: /etc/cocoon/vk/tls, readOnly: true}
        {{- else if $n.hostKubeletCertificate }}
        # The whole directory, at the same path: the kubelet rotates the file as an absolute link.
        - {name: tls, mountPath: {{ dir $n.hostKubeletCertificate | quote }}, readOnly: true}
        {{- end }}
        {{- include "cocoon.registry.mounts" . | nindent 8 }}
      volumes:
      - name: root
        hostPath: {path: {{ $n.rootDirectory }}, type: DirectoryOrCreate}
      - name: net
        hostPath: {path: {{ $n.networkRunDirectory }}, type: DirectoryOrCreate}
      - name: cgroup
        hostPath: {path: /sys/fs/cgroup, type: Directory}
      {{- with $prepared }}
      - name: host
        hostPath: {path: {{ . | quote }}, type: DirectoryOrCreate}
      {{- end }}
      {{- if $n.tlsSecret }}
      - name: tls
        secret: {secretName: {{ $n.tlsSecret }}}
      {{- else if $n.hostKubeletCertificate }}
      - name: tls
        hostPath: {path: {{ dir $n.hostKubeletCertificate | quote }}, type: Directory}
      {{- end }}
      {{- include "cocoon.registry.volumes" . | nindent 6 }}
---
{{- if $n.service }}
apiVersion: v1
kind: Service
metadata:
  name: vk-cocoon
  namespace: {{ include "cocoon.node.namespace" . }}
  labels: {{- include "cocoon.node.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: vk-cocoon}
  ports:
  - {name: metrics, port: {{ $n.metricsPort }}, targetPort: metrics, protocol: TCP}
{{- end }}
{{- end }}
