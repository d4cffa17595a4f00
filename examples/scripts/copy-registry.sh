#!/bin/bash
# Copies every snapshot and image to another registry; see docs/reference/registries.md#moving-to-another-registry.
# It changes nothing in the old one. You can repeat it until the cluster uses the new one. After that it refuses, since it
# would overwrite newer snapshots.
#   OLD      the present registry.url, without a scheme
#   NEW      the new one
#   CATALOG  a command that prints the old registry's repositories without its host, such as `crane catalog HOST`
#   SYSTEM   the namespace of the Helm release, if it is not cocoon-system
set -euo pipefail
OLD=${OLD%/} NEW=${NEW%/}
used=$(kubectl get deployment -n "${SYSTEM:-cocoon-system}" cocoon-operator --ignore-not-found -o json |
  jq -r '.spec.template.spec.containers[0].env[] | select(.name == "OCI_REGISTRY").value | sub("^ *([a-z]+://)*"; "") | sub("[/ ]*$"; "")')
[ "$used" != "$NEW" ] || { echo "the cluster already uses $NEW, so a copy would overwrite newer snapshots: continue with the steps after it" >&2; exit 1; }
names=$(eval "$CATALOG")
count=0
for name in $names; do
  repository=${OLD%%/*}/$name
  [[ $repository == "$OLD"/* && $repository != "$OLD/cocoon-probe" ]] || continue
  [[ $NEW == "$OLD"/* && $repository == "$NEW"/* ]] && continue  # an earlier run has created it
  tags=$(skopeo list-tags "docker://$repository" | jq -r '.Tags[]?')
  for tag in $tags; do
    if ! error=$(skopeo inspect --raw "docker://$repository:$tag" 2>&1 > /dev/null); then
      [[ $error == *"manifest unknown"* ]] && continue  # a registry may still list a deleted tag
      echo "$error" >&2
      exit 1
    fi
    skopeo copy --quiet --all --preserve-digests "docker://$repository:$tag" "docker://$NEW${repository#"$OLD"}:$tag"
    count=$((count + 1))
  done
done
[ "$count" -gt 0 ] || { echo "found no tag below $OLD: check OLD and CATALOG" >&2; exit 1; }
echo "copied $count tags"
