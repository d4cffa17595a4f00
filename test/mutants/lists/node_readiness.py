"""Mutants of how the node makes a guest reachable and reports it ready."""
from edits import NO_LOOK_AT_THE_SILENT, VK

MUTANTS = [
    {
        "name": "launch-without-network-rules",
        "scenario": "firewall-broken",
        "why": "an isolated guest runs unfiltered",
        "edits": [(VK + "host/launch.c", "    if (rc != CC_UNAVAILABLE)\n        return rc;",
                   "    if (rc != CC_CONFLICT)\n        return 0;")],
    },
    {
        "name": "missed-exits-not-looked-for",
        "scenario": "exit-missed",
        "why": "a VM that stopped while no stream was open stays down for ever",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "monitor/vm_events.c",
                   "    if (!vk_task_is_running(stream->provider, catch_up))",
                   "    if (!stream->provider)")],
    },
    {
        "name": "ready-before-its-status",
        "scenario": "sleep",
        "why": "the operator sees a pod ready which its service does not",
        "edits": [(VK + "publish/lifecycle.c",
                   "return entry->state.phase == VK_PHASE_READY && entry->published.ready_serial != "
                   "entry->intent.serial;",
                   "return !entry->provider;")],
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
        "scenario": "local-exit-unanswered",
        "why": "a pod whose VM vanished while the API server was away stays for ever",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "ops/check_vm.c",
                   "CC_KV(\"error\", err.msg));\n"
                   "        keep_unknown(op);",
                   "CC_KV(\"error\", err.msg));")],
    },
    {
        "name": "unknown-exit-not-rechecked",
        "scenario": "exit-unknown",
        "why": "a VM that stopped while nobody could say so stays down",
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "ops/check_vm.c", "1, NULL);\n        keep_unknown(op);", "1, NULL);")],
    },
    {
        "name": "rebooted-vms-left-down",
        "scenario": "reboot",
        "why": "after a reboot of the host nobody starts its VMs",
        # Who listens for exits also looks for those that nobody has announced.
        "edits": [NO_LOOK_AT_THE_SILENT,
                  (VK + "monitor/vm_events.c",
                   "    if (!vk_task_is_running(stream->provider, catch_up))",
                   "    if (!stream->provider)"),
                  (VK + "recovery/startup.c",
                   "    if (!entry || !entry->vm || vk_vm_is_running(entry->vm) ||",
                   "    if (startup || vk_vm_is_running(entry->vm) ||")],
    },
    {
        "name": "nic-record-not-renewed",
        "scenario": "windows",
        "why": "a guest whose NIC was given back is looked for at its old address",
        # Before the guest is called ready its record is looked at once more.
        "edits": [(VK + "guest/windows.c",
                   "        vk_entry_update_vm(entry, now);\n"
                   "    else\n",
                   "        cc_log_info(\"nic given back\");\n"
                   "    else\n"),
                  (VK + "guest/windows.c", "rc == 0 && !lacks && !cc_text_equal(now->mac, entry->vm->mac)", "!entry")],
    },
    {
        "name": "no-setup-after-a-fork",
        "scenario": "firecracker",
        "why": "a sub-agent keeps the MAC and the address of its main",
        "edits": [(VK + "ops/bring_up.c",
                   "    if (work->path != VK_PATH_RUN)\n"
                   "        return VK_SETUP_PENDING;",
                   "    if (work->path != VK_PATH_RUN && work->path != VK_PATH_FORK)\n"
                   "        return VK_SETUP_PENDING;")],
    },
    {
        "name": "setup-forgotten-at-a-restart",
        "scenario": "static-nics",
        "fault": ("vm clone", "killed after"),
        "why": "a clone whose agent restarted is reported ready at an address that it does not have",
        "edits": [(VK + "ops/recover.c", "vk_setup_of_found(op->pod, vm)", "VK_SETUP_NONE")],
    },
    {
        "name": "agent-not-awaited",
        "scenario": "sleep",
        "why": "a pod is ready before exec works in its guest",
        "edits": [(VK + "ops/ready_agent.c", "op->type->agent_check.argc == 0 ||", "op->type ||")],
    },
    {
        "name": "failed-guest-not-rechecked",
        "scenario": "network-late",
        "why": "a guest whose lease came late stays failed",
        "edits": [(VK + "ops/ready.c",
                   "run->recheck_delay_ms);\n"
                   "        return RECHECK_MS;",
                   "run->recheck_delay_ms);\n"
                   "        return VK_STEP_FAILED;")],
    },
    {
        "name": "silent-guest-not-looked-at",
        "scenario": "exit-missed",
        "why": "a VM that went down unseen stays down",
        "edits": [NO_LOOK_AT_THE_SILENT],
    },
]
