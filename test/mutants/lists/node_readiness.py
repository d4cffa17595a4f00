"""Mutants of how the node makes a guest reachable and reports it ready."""
from edits import NO_LOOK_AT_THE_SILENT, VK

MUTANTS = [
    {
        "name": "missed-exits-not-looked-for",
        "scenario": "exit-missed",
        "why": "a VM that stopped while no stream was open stays down for ever",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "monitor/vm_events.c",
                   "    vk_task_start(stream->provider, \"vm catch-up\", false, catch_up, stream->provider, NULL);",
                   "    if (!stream->provider)\n"
                   "        vk_task_start(stream->provider, \"vm catch-up\", false, catch_up, "
                   "stream->provider, NULL);")],
    },
    {
        "name": "ready-before-its-status",
        "scenario": "sleep",
        "why": "the operator sees a pod ready which its service does not",
        "edits": [(VK + "publish/lifecycle.c",
                   "    if (cc_text_equal(entry->intent.state, CC_STATE_READY) && !entry->intent.status_done &&\n"
                   "        !push_ready_status(provider, entry, serial))\n        return false;\n"
                   "    if (cc_mutex_lock",
                   "    if (!provider && !push_ready_status(provider, entry, serial))\n        return false;\n"
                   "    if (cc_mutex_lock")],
    },
    {
        "name": "patch-without-a-uid",
        "scenario": "sleep",
        "why": "what is late is written into the next pod of that name",
        "edits": [(VK + "publish/lifecycle.c",
                   "    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->intent.uid);",
                   "    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(NULL);")],
    },
    {
        "name": "failed-eviction-forgotten",
        "scenario": "exit-unanswered",
        "why": "a pod whose VM vanished while the API server was away stays for ever",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "ops/check_vm.c",
                   "CC_KV(\"pod\", entry->key), CC_KV(\"error\", err.msg));\n"
                   "        vk_recheck_later(provider, entry);\n        return;\n    }\n    cc_log_warn(",
                   "CC_KV(\"pod\", entry->key), CC_KV(\"error\", err.msg));\n        return;\n    }\n"
                   "    cc_log_warn(")],
    },
    {
        "name": "unknown-exit-not-rechecked",
        "scenario": "exit-unknown",
        "why": "a VM that stopped while nobody could say so stays down",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "monitor/vm_events.c",
                   "        cc_metric_add(exit->provider->metrics.inspect_transient_fail, 1, NULL);\n"
                   "        vk_recheck_later(exit->provider, exit->entry);",
                   "        cc_metric_add(exit->provider->metrics.inspect_transient_fail, 1, NULL);")],
    },
    {
        "name": "rebooted-vms-left-down",
        "scenario": "reboot",
        "why": "after a reboot of the host nobody starts its VMs",
        # Who listens for exits also looks for those that nobody has announced.
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "recovery/startup.c",
                   "        rc = start_down(startup, err);\n    if (rc == 0)\n",
                   "        rc = for_each(startup, has_vm, start_probe, err);\n    if (rc != 0)\n"
                   "        rc = start_down(startup, err);\n    if (!startup)\n"),
                  (VK + "monitor/vm_events.c",
                   "    vk_task_start(stream->provider, \"vm catch-up\", false, catch_up, stream->provider, NULL);",
                   "    if (!stream->provider)\n"
                   "        vk_task_start(stream->provider, \"vm catch-up\", false, catch_up, stream->provider, "
                   "NULL);")],
    },
    {
        "name": "nic-record-not-renewed",
        "scenario": "windows",
        "why": "a guest whose NIC was given back is looked for at its old address",
        # Before the guest is called ready its record is looked at once more.
        "edits": [(VK + "guest/windows.c",
                   "        if (vk_entry_has_vm(entry, uid, vm_id))\n"
                   "            vk_entry_replace_vm(provider, entry, now);\n",
                   ""),
                  (VK + "guest/windows.c",
                   "    if (rc == 0 && !lacks && vk_job_is_current(job) &&",
                   "    if (rc == 0 && !lacks && !job->entry &&")],
    },
    {
        "name": "no-setup-after-a-fork",
        "scenario": "firecracker",
        "why": "a sub-agent keeps the MAC and the address of its main",
        "edits": [(VK + "guest/setup.c",
                   "    if (bring_up->path != VK_PATH_RUN)\n",
                   "    if (bring_up->path != VK_PATH_RUN && bring_up->path != VK_PATH_FORK)\n")],
    },
    {
        "name": "setup-forgotten-at-a-restart",
        "scenario": "static-nics",
        "why": "a clone whose agent restarted is reported ready at an address that it does not have",
        "edits": [(VK + "state/entry.c", "entry->setup = vk_setup_of_found(entry->pod, vm);", "entry->setup = VK_SETUP_NONE;")],
    },
    {
        "name": "failed-guest-not-rechecked",
        "scenario": "network-late",
        "why": "a guest whose lease came late stays failed",
        "edits": [(VK + "ops/ready.c", "!run->failure || !recheck(run, step)", "run->job || !recheck(run, step)")],
    },
    {
        "name": "silent-guest-not-looked-at",
        "scenario": "exit-missed",
        "why": "a VM that went down unseen stays down",
        "edits": [NO_LOOK_AT_THE_SILENT],
    },
]
