# Every value with its default. values.schema.json defines what is accepted; an invalid value fails before anything is applied.

registry:
  # Required. Where snapshots are stored: [oci://]host[:port][/path], or `none` to keep each on its node. A registry without
  # TLS needs `http://` before its host.
  url: ""
  # Accepts a registry that serves snapshots without a login, so that anyone who reaches it can read the tenants' images
  # and all snapshots that are not encrypted. Otherwise such a registry stops new guests and periodic copies.
  open: false
  # Name of a Secret of type kubernetes.io/dockerconfigjson with pull, push and delete rights. It must exist in the release
  # namespace and in node.namespace. Rotating it needs no restart.
  existingSecret: ""
  # Or the JSON itself, from which the chart creates that Secret in both namespaces.
  dockerConfigJson: ""
  # Name of a Secret with a key `key.json`: a Google service account for Artifact Registry. Must exist in both namespaces.
  googleKeySecret: ""
  # Name of a ConfigMap with a key `ca.crt`: PEM roots to trust instead of the image's. Must exist in both namespaces.
  caConfigMap: ""

# Recorded in snapshots as their owner, so that clusters which share a registry path do not use each other's.
# If it is empty, the UID of the namespace kube-system is used. Do not change it while guests are hibernated.
clusterId: ""

# Encrypts snapshots; see docs/reference/snapshots.md#encryption. Back the keys up: without them, snapshots and their backups cannot be read.
encryption:
  # Encrypt: with a key for each namespace. DecryptOnly: new snapshots are plain. "Off": no access to keys.
  # Empty means Off, but an upgrade of a fleet that has keys is then refused.
  mode: ""
  keyNamespace: cocoon-keys   # a namespace that is created for the keys alone, and never deleted

imagePullSecrets: []          # the pull Secrets for all images, as [{name: ...}]

# A ResourceQuota for the system priority classes in both namespaces, without which GKE refuses the daemons' pods.
priorityClassQuota: false

# Prepares the VM hosts; see docs/reference/hosts.md.
hosts:
  # Install the runtime and the guests' network on each VM host, and a tunnel on every node. Set it to false for hosts that
  # you prepared by hand. It has no effect without node.enabled.
  prepare: true
  # qemu for cocoon-qemu, or cli for the cocoon CLI with Cloud Hypervisor. Empty: the one that the hosts have, or qemu in a new
  # installation. hack/push-images sets it to that of the image. An upgrade that would change it is refused.
  runtime: ""
  image:                      # the image from `make host-image`
    repository: localhost/cocoon/cocoon-host
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  # A directory on every node, which VM hosts must not mount noexec. A removal empties it, so its name must contain `cocoon`.
  directory: /var/lib/cocoon-host
  mtu: 1400                   # the guests' MTU, at least 50 below that of the nodes. A change waits until no guest exists
  # The IPv4 ranges of all nodes. The tunnel ignores other addresses that a kubelet reports; empty: any address.
  # Guests treat them as private. node.approveCertificates needs it. Leave out the address of a load balancer in front of the API server.
  nodeCIDRs: []
  podCIDRs: []                # the IPv4 ranges of all ordinary pods; see nodeCIDRs
  # The nodes whose pods reach guests. It must include the VM hosts and the activator's nodes.
  nodeSelector: {kubernetes.io/os: linux, kubernetes.io/arch: amd64}
  resources:                  # the requests and limits of its container
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 512Mi}

# Adds hosts for waiting guests; see docs/reference/capacity.md.
autoscaling:
  # The node pools whose waiting guests make cluster-autoscaler or Karpenter add a host, such as [{name: default}]. An entry
  # may have a nodeSelector and tolerations for the pool's hosts. That of node.pool also gets node.nodeSelector.
  nodePools: []

test:
  # A container image with `sh`. `helm test` then boots it, runs a command, hibernates and resumes, in a namespace cocoon-test.
  # Empty: it boots no guest.
  image: busybox:1.37

crds:
  # Bring the CRDs up to date before each upgrade, by a hook Job. Helm itself only installs them the first time. They are
  # never deleted by the chart.
  upgrade: true

upgrade:
  # Accepts the dropped ranges, approvals or snapshots for which the check has refused an upgrade. The refusal prints the value,
  # which accepts nothing else.
  confirm: ""

operator:
  image:
    # In a checkout, this is the name that `make images` gives it: push it to your registry and set this.
    repository: localhost/cocoon/cocoon-operator
    tag: ""                   # default: the chart's appVersion
    digest: ""                # a digest, `sha256:...`, which overrides the tag
    pullPolicy: IfNotPresent  # as in a container
  replicas: 2                 # one leader; the others are standbys
  logLevel: info              # the lowest level that is logged: debug, info, warn or error
  logFormat: json             # the format of the log: json or text
  cocoonsetConcurrency: 4     # how many CocoonSets are reconciled at once
  hibernationConcurrency: 4   # how many CocoonHibernations are reconciled at once
  endpointsDelay: 15s         # the time from the change of an idle set's endpoints to its hibernate
  failOverDeletedHosts: false # when a cloud deletes the Node of a host that had stopped responding, fail its guests over
  namespaceCacheMiB: null     # memory for one namespace's large objects of one kind; default 16
  latestRetention: ""         # how long the `:latest` of a deleted set stays, such as 720h; by default for ever
  discardRetention: 24h       # how long a discarded snapshot is kept as a CocoonSnapshot; 0s keeps none
  resources:                  # the requests and limits of its container
    requests: {cpu: 50m, memory: 32Mi}
    limits: {memory: 256Mi}
  serviceAccount:
    annotations: {}           # the annotations of its ServiceAccount, as for a workload identity
  podAnnotations: {}          # further annotations of its pods
  podLabels: {}               # further labels of its pods
  nodeSelector: {kubernetes.io/os: linux}  # the nodes on which its pods run
  tolerations: []             # the tolerations of its pods
  affinity: {}                # merged with a preference for nodes that are not VM hosts
  priorityClassName: system-cluster-critical  # the PriorityClass of its pods
  extraEnv: []                # further variables, as in a container
  podDisruptionBudget: true   # a PodDisruptionBudget, if there are 2 replicas or more
  service: true               # a Service for the metrics
  networkPolicy:
    enabled: true             # a NetworkPolicy for the operator's pods
    # Who may read the metrics: peers as in a NetworkPolicy. Empty: every pod of the cluster. The kubelet's probes are
    # always allowed.
    metricsFrom: []

# Holds connections to the Service of an idle CocoonSet, and wakes the set. It has the operator's image and log settings.
activator:
  enabled: true               # install the activator
  replicas: 2                 # the number of its pods
  maxConnections: 2048        # the most connections that one replica holds or relays
  maxConnectionsPerSet: 256   # the same limit for one set
  bufferBytes: 65536          # the buffer of a held connection; when it is full, the client has to wait
  egress: []                  # NetworkPolicy rules for the guests' subnets and the API server; without any, there is no limit
  holdTimeoutSeconds: 120     # how long a connection waits for its guest, and a stopping replica for its connections
  resources:                  # the requests and limits of its container
    requests: {cpu: 50m, memory: 32Mi}
    limits: {memory: 512Mi}   # socket buffers count towards the memory limit
  podAnnotations: {}          # further annotations of its pods
  nodeSelector: {}            # default: the operator's. Its pods must be able to reach the guests' addresses
  tolerations: []             # default: the operator's

# The server for E2B's SDKs (docs/e2b.md).
e2b:
  enabled: false              # install the server
  # Required: the clients' E2B_DOMAIN, as NAME or NAME:PORT. *.NAME must lead to the Service cocoon-e2b. Guests serve pages
  # below it, so use a domain that shares no cookies with your other sites.
  domain: ""
  # A Secret of type kubernetes.io/tls for *.NAME. If it is empty, the server uses plain HTTP on port 80, for an ingress that terminates TLS.
  tlsSecret: ""
  # A Secret with a key `secret` of at least 32 random bytes, which encrypts API keys. If it is empty, the chart creates one and keeps it.
  existingSecret: ""
  image:                      # the image from `make e2b-image`
    repository: localhost/cocoon/cocoon-e2b
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  replicas: 2                 # the number of its pods
  service:
    type: ClusterIP           # the type of the Service cocoon-e2b
    annotations: {}           # the annotations of that Service
  resources:                  # the requests and limits of its container
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  podAnnotations: {}          # further annotations of its pods
  nodeSelector: {}            # default: the operator's
  tolerations: []             # default: the operator's

node:
  # vk-cocoon as a DaemonSet. Turn it off where it runs as a systemd service of the hosts.
  enabled: true
  image:                      # the image from `make images`; its fields are as in operator.image
    repository: localhost/cocoon/vk-cocoon
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  # It is privileged, so it gets a namespace of its own with the Pod Security level `privileged`, and the release namespace
  # can enforce `restricted`. If it is empty, the release namespace is used.
  namespace: cocoon-node
  # Set to false if it exists already, and label it pod-security.kubernetes.io/enforce=privileged.
  createNamespace: true
  # VM hosts carry this label.
  nodeSelector: {cocoonstack.io/vm-host: "true"}
  # Dedicate hosts to VMs with this taint: their kubelet offers the same memory to other pods (examples/dedicated-hosts.yaml).
  # The agent also always tolerates the taints of Karpenter and cluster-autoscaler, and node.kubernetes.io/out-of-service.
  tolerations:
  - {key: cocoonstack.io/vm-host, operator: Exists, effect: NoSchedule}
  # A cordon of a host cordons its virtual Node, a drain moves its guests, and autoscalers keep a host that has guests.
  # Agents under systemd also need VK_HOST_NODE_NAME.
  followHost: true
  # Hibernate the VMs to the local disk when their host shuts down, and resume them after it boots.
  hibernateOnShutdown: true
  terminationGracePeriodSeconds: 600  # for the agent's pod; a shutdown of the host waits longer if necessary
  # The virtual Node of a host is called <namePrefix><host><nameSuffix>. It must differ from the host's own Node.
  namePrefix: ""
  nameSuffix: -cocoon         # the end of the virtual Node's name
  pool: default               # the label cocoonstack.io/pool, which spec.nodePool selects
  cpuModel: host              # the CPU model of cocoon-qemu's new guests; with a model that doctor suggests, unlike hosts share guests
  snapshotCpuClass: ""        # the label cocoonstack.io/snapshot-cpu-class
  kubeletPort: 10350          # the port of the kubelet API on the host's address; 10250 is the real kubelet's
  metricsPort: 9091           # the port of the metrics on the host's address
  peerPort: 12501             # the port at which other cocoon nodes fetch snapshots. It must be the same on all of them
  logLevel: info              # the lowest level that is logged: debug, info, warn or error
  logFormat: json             # the format of the log: json or text
  reservePercent: 20          # the share of CPU, memory and storage that is not allocatable
  restoreMode: auto           # how memory is restored: mmap or copy. auto is mmap with cocoon-qemu, otherwise copy
  # auto: `vm hibernate`; without that verb, a hibernate is refused. save: `snapshot save`, which loses what a guest does during the push.
  hibernateMethod: auto
  # When an incremental snapshot reads back the packs that it reuses. deferred: after a pause or fork. content: before each push.
  snapshotBaseCheck: deferred
  # How often each running guest is copied to the registry, from which it resumes if its host is lost. 0 turns the copies off
  # (docs/reference/failures.md#dead-hosts).
  copyIntervalSeconds: 3600
  # false: a set may clone the snapshots of any namespace, whether or not their owner shared them.
  snapshotOwnerCheck: true
  # What pods may name on a host (docs/reference/security.md#what-a-pod-may-name). An item is VALUE or NAMESPACE=VALUE.
  allowed:
    vmNames: []      # further VM names, besides those of their namespace
    directories: []  # the directories for clone-from-dir; empty: none
    imageURLs: []    # the URLs of cloud images, with all below them; empty: none. Their authors can read the files of a host
    # HOST[:PORT][/PATH]: the private images that a namespace is given, and registries on loopback or link-local addresses.
    # Hosts use their logins only for these. Write http://HOST for a registry without TLS. Public images need no item.
    imageRegistries: []
    networks: []     # the CNI configurations besides the default one
    staticIPs: []    # the addresses and CIDRs of static toolboxes; empty: none
  # Namespaces in which vk-cocoon may read Secrets and ConfigMaps by name, for env, envFrom and credentials. They must exist.
  # Every VM host can then read each Secret there, and whoever may create a CocoonSet there can read all but the credentials.
  # For credentials, agents under systemd also need HAProxy and VK_EGRESS_CA_SECRET=<node.namespace>/cocoon-egress-ca.
  environmentNamespaces: []
  # Name of the CNI configuration for booted guests whose set names no network. auto: cocoon-dhcp, the one of cocoon-net,
  # where the host has it; else, and with "", the first file of /etc/cni/net.d, which is often the pod network.
  defaultNetwork: auto
  # The guests' network rules; see docs/reference/network.md.
  # The operator and the activator follow these too, so also set them for agents under systemd.
  guestNetwork:
    # Enforce: NetworkPolicies and the baseline apply. Audit: what they would deny is only counted. "Off": no rules at all.
    mode: Enforce
    # The guests' subnets on all hosts, which no node, pod or Service may use. With hosts.prepare, each host gets a /22 of the
    # first, and empty means 10.92.0.0/14, for 256 hosts. Hosts that you prepared by hand need their own subnets here.
    cidrs: []
    metadataCIDRs: []         # further ranges that are closed like the clouds' metadata addresses, in Audit too
    # Exceptions to the baseline: [NAMESPACE=]TARGET[:PORT], where TARGET is ADDRESS[/PREFIX], namespace/NAME or hosts.
    # A range opens no VM host, metadata address or guest.
    allow: []
    clusterDNS: ""            # ADDRESS[:PORT] of the cluster's DNS; default: that of the agent's pod
    clusterDomain: ""         # the cluster's DNS domain; default: that of the agent's pod
    dnsUpstreams: []          # ADDRESS[:PORT] of the servers for guests' names outside the cluster; default: the cluster's DNS
    dnsPort: 12553            # the port of the host at which the agent receives the guests' queries
    credentialHeaders: []     # the headers that a credential may set; default: Authorization, X-Api-Key, Api-Key, X-Goog-Api-Key
  cocoonBinary: /usr/local/bin/cocoon  # the path of the cocoon CLI or of cocoon-qemu on a host that you prepared by hand
  # The runtime's data on the host. It must be the same path on all hosts. If its name contains `cocoon`, keep no other data in it.
  rootDirectory: /var/lib/cocoon
  networkRunDirectory: /run/cocoon-net  # the directory of the host in which cocoon-net has its control socket
  cgroupParent: cocoon.slice  # slice of the VMs, below /sys/fs/cgroup of the host
  # A Secret of type kubernetes.io/tls in node.namespace for the kubelet API. If it is empty, the certificate is requested.
  tlsSecret: ""
  # Request that certificate from the cluster (signer kubernetes.io/kubelet-serving). It is self-signed until the request is approved.
  servingCertificateRequest: true
  # Let the operator approve each agent's request for its own host. Needs hosts.nodeCIDRs. The operator's account can then
  # approve the serving certificate of any kubelet.
  approveCertificates: false
  # Or use the certificate and key of the host's kubelet, from this file of the host, as EKS needs.
  hostKubeletCertificate: ""
  resources:                  # the requests and limits of its container
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 2Gi}  # 512Mi is enough; guests and the proxy for credentials do not count
  serviceAccount:
    annotations: {}           # the annotations of its ServiceAccount, as for a workload identity
  podAnnotations: {}          # further annotations of its pods
  podLabels: {}               # further labels of its pods
  priorityClassName: system-node-critical  # the PriorityClass of its pods
  extraEnv: []                # any variable of docs/reference/configuration.md, e.g. [{name: VK_NODE_CPU, value: "64"}]
  maxUnavailable: 1           # how many agents an upgrade restarts at once; VMs keep running
  service: true               # a headless Service for the metrics

admission:
  # Users that may create cocoon pods besides the operator of this release.
  podCreators: []
  # An agent whose token names a host may write only the virtual Node <namePrefix><host><nameSuffix> and its pods. Turn this
  # off if a DaemonSet of your own names its Nodes differently; each agent may then write all virtual Nodes.
  bindAgentsToHosts: true
  # Refuse to scale down Deployments and StatefulSets whose pods run on cocoon nodes by `kubectl scale` too. The API server
  # then keeps a cache of these two kinds.
  scaleSubresource: true
  # Namespaces that the rules for pods and workloads leave alone, besides kube-system, kube-node-lease, kube-public and the
  # two of this release. Give none of them to a tenant. While it is unset, an upgrade checks the namespaces that were exempt.
  excludedNamespaces:

monitoring:
  serviceMonitor:
    enabled: false            # a ServiceMonitor; needs the CRDs of the Prometheus operator
    interval: 30s             # the time between two scrapes
    labels: {}                # the labels by which Prometheus selects it
  podMonitor:
    enabled: false            # a PodMonitor; needs the CRDs of the Prometheus operator
    interval: 30s             # the time between two scrapes
    labels: {}                # the labels by which Prometheus selects it
  rules:
    enabled: false            # a PrometheusRule with the alerts
    labels: {}                # the labels by which Prometheus selects it
  dashboard:
    enabled: false            # a ConfigMap for Grafana's sidecar
    labels: {grafana_dashboard: "1"}  # the labels by which the sidecar finds it
