#!/bin/bash
# Restores a backup of backup.sh, and resumes its sets; see docs/reference/snapshots.md#restore.
# It overwrites the guests' :hibernate tags, so it refuses a namespace that has sets. If a newer snapshot is still pinned, the
# operator keeps it as a discarded snapshot. If a lost set had more sub-agents or toolboxes than its backup, their snapshots stay
# in the registry. A set whose claim is not restored becomes an ordinary set. Earlier sharing of snapshots ends.
#   NAMESPACE     the same namespace as for the backup, since VM names derive from it
#   REGISTRY_URL  the cluster's registry.url, without oci://
#   BACKUP        the directory of the backup
set -euo pipefail
ls "$BACKUP/objects.json"
sets=$(kubectl get cocoonsets -n "$NAMESPACE" -o name)
[ -z "$sets" ] || { echo "$NAMESPACE already has CocoonSets" >&2; exit 1; }
while read -r tag; do
  skopeo copy --preserve-digests "dir:$BACKUP/$tag" "docker://$REGISTRY_URL/$tag"
done < "$BACKUP/tags"
# Not as a List: kubectl would first download the whole OpenAPI schema, which can time out on a busy server.
jq '.items[] | (select(.kind == "CocoonPool").spec.template.spec.agent | select(.env).expandEnv) //= false' "$BACKUP/objects.json" |
  kubectl create -n "$NAMESPACE" -f -
kubectl cocoon wake --all -n "$NAMESPACE" --timeout=1h
