"""Mutants of what keeps an autoscaler from removing a host with a guest."""

MUTANTS = [
    {
        "name": "starts-on-unprotected-host",
        "scenario": "autoscaler",
        "why": "the host of a running guest is removed while the operator is down",
        "edits": [("vk-cocoon/pods/pod_controller.c", "host, &cause) == 0) {", "host, &cause) != CC_CANCELED) {")],
    },
]
