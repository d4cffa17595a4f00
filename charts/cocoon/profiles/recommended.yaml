# For a new installation. Add registry.url, the images, and the overlay for your kind of cluster.
hosts:
  prepare: true
activator:
  enabled: true
node:
  approveCertificates: true
  snapshotFormat: v3
  snapshotBaseCheck: deferred
  restoreMode: auto           # mmap with cocoon-qemu; the host image's Cloud Hypervisor 53 refuses that
  guestNetwork:
    mode: Enforce
    isolateNamespaces: true
    protectHost: true
    nxdomain: true
    cidrs: [10.92.0.0/14]     # room for 256 hosts. No node, pod, Service or network of yours may use it
test:
  image: busybox:1.37
