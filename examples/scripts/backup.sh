#!/bin/bash
# Backs up the guests of a namespace; see docs/reference/snapshots.md#backups. It suspends every set, and leaves it suspended.
# A set or claim that arrives meanwhile keeps running, and is left out. The backup is complete when objects.json exists.
#   NAMESPACE     the namespace
#   REGISTRY_URL  the cluster's registry.url, without oci://
#   BACKUP        a directory that this script creates
set -euo pipefail
mkdir -m 700 "$BACKUP"
early=$(kubectl get cocoonsets -n "$NAMESPACE" -o json |
  jq -c '[.items[].metadata | select(.ownerReferences[0].kind != "CocoonPool").name]')
kubectl cocoon suspend --all -n "$NAMESPACE" --timeout=1h
kubectl get cocoonsets,cocoonsnapshots,cocoonpools,cocoonclaims -n "$NAMESPACE" -o json |
  jq --slurpfile early <(echo "$early") '
    ($early[0] + [.items[] | select(.spec.suspend and .status.phase == "Suspended").metadata.name]) as $sets |
    .items |= map(select(
      if .kind == "CocoonSnapshot" then .status.readyToUse and .metadata.annotations["cocoonset.cocoonstack.io/captured"]
      elif .kind == "CocoonSet" then .metadata.name | IN($sets[])
      else .status.setName | IN(null, $sets[]) end))' > "$BACKUP/export.json"
jq -r '.items[] | if .kind == "CocoonSnapshot" then .status | "\(.members[].vmName):\(.tag)" else
         (.metadata.annotations["cocoonset.cocoonstack.io/hibernate-reclaim"] // "{}" | fromjson.vms) as $vms |
         if ($vms | length) < (.status.guests | length) then error("resume and suspend \(.metadata.name) first")
         else "\($vms[]?):hibernate" end end' "$BACKUP/export.json" > "$BACKUP/tags"
# shellcheck disable=SC2094  # the loop appends the prepared images to its own list
while read -r tag; do
  skopeo copy --preserve-digests "docker://$REGISTRY_URL/$tag" "dir:$BACKUP/$tag"
  images=$(jq -r '.annotations | to_entries[] | select(.key | startswith("cocoonstack.snapshot.prepared-")).value' "$BACKUP/$tag/manifest.json")
  for image in $images; do
    grep -qxF "$image" "$BACKUP/tags" || echo "$image" >> "$BACKUP/tags"  # the outer loop copies it too
  done
done < "$BACKUP/tags"
jq '(.items[] | select(.kind == "CocoonClaim" and .status.setName)) |=
      (.metadata.annotations["cocoonset.cocoonstack.io/claimed-set"] //= "\(.status.setName)/\(.metadata.name)/\(.metadata.uid)") |
    .items[] |= {apiVersion, kind, spec, metadata: (.metadata | {name, namespace, labels, annotations})}' \
  "$BACKUP/export.json" > "$BACKUP/objects.json"
