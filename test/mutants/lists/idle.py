"""Mutants of idle suspend and expiry."""
from edits import OP, PLAN, VK

ACTIVITY = VK + "monitor/activity.c"

MUTANTS = [
    {
        "name": "idle-ignores-a-late-session",
        "scenario": "idle-late-session",
        "why": "a guest is stopped under a session that opened after the operator had asked",
        "edits": [(ACTIVITY, "    if (!is_conditional(entry) || !entry->vm)\n        return false;",
                   "    if (!is_conditional(entry) || entry->vm)\n        return false;")],
    },
    {
        "name": "idle-ignores-the-processor",
        "scenario": "idle",
        "why": "a guest that computes is hibernated",
        "edits": [(ACTIVITY, "(double)cpu_us / 1000 > ", "(double)cpu_us / 1000000 > ")],
    },
    {
        "name": "idle-ignores-traffic",
        "scenario": "idle",
        "why": "a guest that serves requests is hibernated",
        "edits": [(ACTIVITY, "(double)(bytes - activity->probe_bytes) > ", "(double)-activity->probe_bytes > ")],
    },
    {
        "name": "unknown-use-is-idle",
        "scenario": "idle-released",
        "why": "a guest whose use cannot be measured is hibernated",
        "edits": [(ACTIVITY, "port->measure && port->measure(port->ctx, entry->vm, &usage);",
                   "port->measure && (port->measure(port->ctx, entry->vm, &usage) || true);")],
    },
    {
        "name": "one-idle-vm-suspends-its-set",
        "scenario": "idle",
        "why": "a set is suspended while a sub-agent works",
        "edits": [(OP + "requests/idle.c", "        has_report = true;\n", "        return true;\n")],
    },
    {
        "name": "exec-wakes-nothing",
        "scenario": "idle-exec",
        "why": "kubectl exec waits for a guest that nobody resumes",
        "edits": [(OP + "requests/idle.c", 'return is_any_in_use(pass) ? "activity" : NULL;', "return NULL;")],
    },
    {
        "name": "connection-wakes-nothing",
        "scenario": "idle",
        "why": "a held connection waits in vain",
        "edits": [(OP + "requests/idle.c", "wake_cause(pass, is_requested ? request : NULL);", "wake_cause(pass, NULL);")],
    },
    {
        "name": "stale-report-completes-an-expiry",
        "scenario": "idle-stale-report",
        "why": "without a new generation, the report of the last hibernate passes for that of the next",
        "edits": [(PLAN + "decide.c", "if (view->set->suspend || cc_pod_is_hibernating(pod))",
                   "if (view->set || cc_pod_is_hibernating(pod))")],
    },
    {
        "name": "idle-misses-the-reclaim",
        "scenario": "idle-slow-reclaim",
        "fault": ("PATCH .*/pods/a-0/status", "done, answer lost"),
        "why": "a woken set that was reported idle before its tag was deleted is never suspended again",
        "edits": [("cocoon-operator/plan/predicates.c", "after->idle.suspend_after_s > 0 &&", "after->idle.suspend_after_s < 0 &&")],
    },
    {
        "name": "every-expiry-deletes",
        "scenario": "expiry",
        "why": "a set that asks to be suspended is deleted",
        "edits": [(OP + "requests/idle.c", "*ret_ends = op_expiry_deletes(pass->set) && has_expired(pass);",
                   "*ret_ends = has_expired(pass);")],
    },
    {
        "name": "idle-pod-ignores-sessions",
        "scenario": "idle-pod-replaced",
        "why": "a session cannot resume the guest in the next pod of an idle set",
        "edits": [("cocoon-operator/cocoonset/act/create.c", "if (cc_cocoonset_is_idle_suspended(set))", "if (false)")],
    },
]
