{{- /* Renders nothing. It refuses the values and variables that no longer exist, before any pod is replaced. The schema
       admits them, because its errors cannot name a remedy. A null counts as absent, so that `--set NAME=null` drops a
       value that the release has stored. */}}
{{- $problems := list }}
{{- $flags := list }}
{{- range $name, $reason := dict
      "admission.policies" "the admission policies are always installed"
      "operator.tmpVolume" "the operator writes no files"
      "node.checkpointReadBack" "checkpoints always read reused packs back once a day"
      "node.snapshotFormat" "snapshots are always incremental"
      "node.peerAllowPlaintext" "nodes always exchange snapshots over TLS"
      "node.orphanPolicy" "a VM without a pod is always kept and reported"
      "node.cloudImagePassword" "root's password in a cloud image is always random"
      "node.guestNetwork.isolateNamespaces" "the mode Enforce always isolates namespaces"
      "node.guestNetwork.protectHost" "the mode Enforce always protects the hosts"
      "node.guestNetwork.nxdomain" "a denied name always gets NXDOMAIN" }}
{{- $value := $.Values }}
{{- range splitList "." $name }}{{ $value = index $value . }}{{ end }}
{{- if not (kindIs "invalid" $value) }}
{{- $problems = append $problems (printf "%s was removed: %s" $name $reason) }}
{{- $flags = append $flags (printf "%s=null" $name) }}
{{- end }}
{{- end }}
{{- range list (list "restoreMode" "ondemand" "auto") (list "snapshotBaseCheck" "size" "deferred") }}
{{- if eq (get $.Values.node (first .)) (index . 1) }}
{{- $problems = append $problems (printf "node.%s=%s was removed: use %s" (first .) (index . 1) (last .)) }}
{{- $flags = append $flags (printf "node.%s=%s" (first .) (last .)) }}
{{- end }}
{{- end }}
{{- with $flags }}
{{- $problems = append $problems (printf "Correct your values files. For the values that the release has stored, upgrade with --reset-then-reuse-values, not --reuse-values, and add:\n  --set %s" (join "," .)) }}
{{- end }}

{{- $variables := list "COCOON_K8S_BURST" "COCOON_K8S_QPS" "SNAPSHOT_CHECKPOINT_READ_BACK" "SNAPSHOT_FORMAT" "SNAPSHOT_MEMORY_BUDGET_MIB" "SNAPSHOT_ZSTD_LEVEL"
      "VK_CLOUD_IMAGE_PASSWORD" "VK_GUEST_DNS_NXDOMAIN" "VK_GUEST_ISOLATE_NAMESPACES" "VK_GUEST_PROTECT_HOST" "VK_NFT_BIN"
      "VK_ORPHAN_POLICY" "VK_PEER_ALLOW_PLAINTEXT" "SNAPSHOT_BASE_CHECK=size" "VK_RESTORE_MODE=ondemand" }}
{{- range $component := list "operator" "node" }}
{{- range $entry := (get $.Values $component).extraEnv }}
{{- range list $entry.name (printf "%s=%v" $entry.name $entry.value) }}
{{- if has . $variables }}
{{- $problems = append $problems (printf "%[1]s was removed: take it out of %[2]s.extraEnv. For a stored list, add --set-json '%[2]s.extraEnv=[...]' with the entries that remain" . $component) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with $problems }}{{ fail (join "\n" .) }}{{ end }}
