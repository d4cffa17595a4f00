#!/bin/bash
# Deletes a namespace with its encryption keys, and the snapshots and loaded images of every namespace that has had its name.
# THIS CANNOT BE UNDONE. See docs/reference/snapshots.md#erase-a-tenant for the steps that follow.
# Repeat it until it succeeds and deletes nothing. If it has read no repository, check its variables.
#   NAMESPACE     the namespace
#   REGISTRY_URL  the cluster's registry.url, without oci://
#   CATALOG       a command that prints the registry's repositories without its host, such as `crane catalog HOST`. Do not use an
#                 earlier list: the deletion of the namespace saves its guests, also into new repositories.
#   CLUSTER_ID    the chart's clusterId, if you have set one. The script names and keeps the snapshots of other clusters, but not
#                 their images.
#   KEY_NAMESPACE the chart's encryption.keyNamespace, if you have changed it
#
# The registry of `make up` has no TLS. This erases the namespace acme there, if the registry has at most 1,000 repositories:
#   (
#     export NAMESPACE=acme REGISTRY_URL=$OCI_REGISTRY REGISTRY_AUTH_FILE=$(dirname "$KUBECONFIG")/registry.json CATALOG=catalog
#     skopeo() { command skopeo "$1" --tls-verify=false "${@:2}"; }
#     catalog() {
#       jq -r '"Authorization: Basic " + .auths[].auth' "$REGISTRY_AUTH_FILE" |
#         curl -fsS -H @- "http://${REGISTRY_URL%%/*}/v2/_catalog?n=1000" | jq -r '.repositories[]'
#     }
#     source examples/scripts/erase-tenant.sh
#   )
set -euo pipefail
kubectl delete namespace "$NAMESPACE" --ignore-not-found --timeout=1h
cluster=${CLUSTER_ID:-$(kubectl get namespace kube-system -o jsonpath='{.metadata.uid}')}
manifest=$(mktemp)
names=$(eval "$CATALOG")
count=0
for name in $names; do
  repository=${REGISTRY_URL%%/*}/$name
  case $repository in
    "$REGISTRY_URL"/vk-*) is_image=false ;;
    "$REGISTRY_URL"/namespaces[/_]"$NAMESPACE"[/_.]*) is_image=true ;;
    *) continue ;;
  esac
  count=$((count + 1))
  tags=$(skopeo list-tags "docker://$repository" | jq -r '.Tags[]?')
  digests=$(for tag in $tags; do
    if ! error=$(skopeo inspect --raw "docker://$repository:$tag" 2>&1 > "$manifest"); then
      [[ $error == *"manifest unknown"* ]] && continue  # a registry may still list a deleted tag
      echo "$error" >&2
      exit 1
    fi
    owner=$(jq -r '[.annotations["cocoonstack.snapshot.owner." + ("namespace", "cluster")]] | join("/")' "$manifest") || exit
    if $is_image; then owner=$NAMESPACE/$cluster; fi
    case $owner in
      "$NAMESPACE/$cluster") sha256sum < "$manifest" | cut -c1-64 ;;
      "$NAMESPACE/"*) echo "kept $repository:$tag of cluster ${owner#*/}" >&2 ;;
    esac
  done | sort -u)
  for digest in $digests; do
    skopeo delete "docker://$repository@sha256:$digest"
    echo "deleted $repository@sha256:$digest"
  done
done
echo "read $count repositories"
kubectl delete secrets -n "${KEY_NAMESPACE:-cocoon-keys}" -l "cocoonstack.io/snapshot-key-of=$NAMESPACE"
kubectl delete configmap -n "${KEY_NAMESPACE:-cocoon-keys}" "$NAMESPACE" --ignore-not-found
