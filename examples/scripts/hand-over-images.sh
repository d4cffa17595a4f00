#!/bin/bash
# Gives a namespace the images and snapshots of the first namespace of its name. Only a cluster administrator may do that.
# The first namespace's images are in namespaces/NAMESPACE of the registry, and a later one's in namespaces/NAMESPACE.UID.
# To give a folder to every namespace of a name, list it in the chart's node.allowed.imageRegistries instead.
#   NAMESPACE     the namespace
#   REGISTRY_URL  the cluster's registry.url, without oci://
set -euo pipefail
key=owner.cocoonstack.io/adopt-namespaces
uid=$(skopeo inspect --raw "docker://$REGISTRY_URL/cocoon-image-owners:$NAMESPACE" | jq -er '.annotations[]')
earlier=$(kubectl get namespace "$NAMESPACE" -o json | jq -r --arg key "$key" '.metadata.annotations[$key] // ""')
kubectl annotate --overwrite namespace "$NAMESPACE" "$key=${earlier:+$earlier,}$uid"
