"""Mutants of a guest's side of egress credentials."""
from edits import VK

MUTANTS = [
    {
        "name": "credential-becomes-a-variable",
        "scenario": "credential",
        "why": "a set's author reads the key",
        "edits": [(VK + "ops/env_sources.c", "cc_text_equal(type, CC_SECRET_TYPE_CREDENTIAL) || ", "")],
    },
    {
        "name": "credential-ca-after-the-command",
        "scenario": "credential",
        "why": "a start command never trusts the proxy",
        "edits": [(VK + "ops/environment.c", "vk_pod_names_credential(op->pod) ? prepare_credentials",
                   "is_claimed(op->pod) ? prepare_credentials")],
    },
    {
        "name": "credential-ca-is-not-rotated",
        "scenario": "credential",
        "why": "a running guest rejects the proxy after the CA has changed",
        "edits": [(VK + "ops/trust.c", "!cc_text_equal(report->ca, digest)", "!*report->ca")],
    },
]
