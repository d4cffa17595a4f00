"""Mutants of what an open registry stops, and of what it must not stop."""
from edits import VK

OP = "cocoon-operator/"
CREATE, GATE = OP + "cocoonset/act/create.c", OP + "store/gate.c"

MUTANTS = [
    {
        "name": "restart-opens-the-gate",
        "scenario": "open-registry-new",
        "why": "each restart of the operator starts the guests that wait",
        "edits": [(GATE, "return gate ? cc_event_wait(", "return gate && gate->verdict ? cc_event_wait(")],
    },
    {
        "name": "unclear-probe-is-not-repeated",
        "scenario": "open-registry-unclear",
        "why": "guests start in an open registry that has just come back",
        "edits": [(GATE, "gate->verdict != OP_VERDICT_UNCLEAR", "gate->verdict != OP_VERDICT_NONE")],
    },
    {
        "name": "gate-refuses-a-replacement",
        "scenario": "open-registry-lost-host",
        "why": "a set whose host is lost stays without a guest",
        "edits": [(CREATE, "!op_slot_has_had_guest(pass, job->item->pod_name)", "*job->item->pod_name")],
    },
    {
        "name": "edit-passes-the-gate",
        "scenario": "open-registry-edited",
        "why": "an edit of the image starts a new guest in an open registry",
        "edits": [(OP + "plan/decide.c", "return view->refuses_new_guests &&", "return !view->has_registry &&")],
    },
    {
        "name": "copy-goes-to-an-open-registry",
        "scenario": "v3-open-registry-copies",
        "why": "strangers can read the memory of a guest that nobody has paused",
        "edits": [(VK + "ops/periodic_copy.c", "provider->options.copies_need_login &&", "!provider->options.copies_need_login &&")],
    },
]
