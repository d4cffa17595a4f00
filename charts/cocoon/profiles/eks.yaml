# For EKS. Not run on it.
# VM hosts need /dev/kvm. Security groups must admit TCP 10350 from the control plane, and UDP 8474 and TCP 12501 from nodes.
node:
  # EKS signs only the requests of real kubelets. The host's certificate names the same address.
  servingCertificateRequest: false
  approveCertificates: false
  hostKubeletCertificate: /var/lib/kubelet/pki/kubelet-server-current.pem
