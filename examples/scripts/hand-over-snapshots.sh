#!/bin/bash
# Gives a namespace everything that an earlier namespace of its name has left. Only a cluster administrator may do that.
# Snapshots of another cluster also need the set's annotation cocoonset.cocoonstack.io/adopt-snapshots.
#   NAMESPACE     the namespace
#   REGISTRY_URL  the cluster's registry.url, without oci://
#   SNAPSHOT      any of those snapshots, as <vm>:<tag> from the message of the refusal
set -euo pipefail
key=owner.cocoonstack.io/adopt-namespaces
uid=$(skopeo inspect --raw "docker://$REGISTRY_URL/$SNAPSHOT" | jq -er '.annotations["cocoonstack.snapshot.owner.namespace-uid"]')
earlier=$(kubectl get namespace "$NAMESPACE" -o json | jq -r --arg key "$key" '.metadata.annotations[$key] // ""')
kubectl annotate --overwrite namespace "$NAMESPACE" "$key=${earlier:+$earlier,}$uid"
