apiVersion: v2
name: cocoon
description: MicroVMs as Kubernetes Pods that hibernate into an OCI registry and wake anywhere
type: application
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.30.0-0"
keywords: [microvm, virtual-kubelet, hibernate, snapshot, operator]
