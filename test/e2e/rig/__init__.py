"""A kubeadm cluster whose hosts are sets of namespaces on this machine. Each module uses only those above it:

    shell       runs commands, and names the rig's folder
    downloads   what must be in the cache before the rig starts
    services    the rig's first process: the network, DNS, two registries and etcd
    lifetime    starts and ends the rig's namespaces, and enters them
    host        one host: its power, files and processes
    kubeadm     makes a cluster of hosts
    runner      the command line of a test that runs on the rig

The modules keep no state, so a second process can continue with a rig that is running.

Each host is a set of namespaces with its own root and boot id. That root has Debian 12's
containerd, iptables and a shell. It has no QEMU, and of our libraries only glibc and libmnl. The documents' blocks run as
printed, and guests are real VMs.

There is no route to the outside. Stand-ins provide DNS, a CA, a private registry, and Docker Hub, where `python:3.12` is
busybox with curl and bash. Pods use a bridge on each host, and `FORWARD` drops by default. The machine needs cgroup v2 and
`br_netfilter`. It may load a network module on demand, but hosts cannot load modules or change its kernel's settings. All
files are in memory, so `e2e-fleet` needs about 8 GiB. The rig does not cover KVM, systemd, CoreDNS, limits on CPU and
memory, or a disk that fills or loses writes. kube-proxy and etcd run outside pods.

  test/run e2e-fleet --keep install   # prints a PID, and keeps the rig until Ctrl-C
  test/run e2e-fleet --rig=PID drain  # in another terminal
  test/run e2e-fleet --rig=PID        # a shell with kubectl; the hosts' logs are in /run/rig/host-*/var/log"""
import pathlib
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("cluster", "local")]
