# Artifact Registry with a service account's key. Without the key, the operator can use a workload identity, but
# vk-cocoon is on the host's network and gets the service account of its GKE node.
registry:
  url: europe-west1-docker.pkg.dev/acme/snapshots
  googleKeySecret: cocoon-ar-writer-key
operator:
  serviceAccount: {annotations: {iam.gke.io/gcp-service-account: cocoon@acme.iam.gserviceaccount.com}}
