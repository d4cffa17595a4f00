#!/usr/bin/env python3
"""make credentials-check: guests use keys that they never hold, and the manual's recipes run. Words on the command line choose cases.

Every address is a stand-in within the test's own network namespaces, which have no route to the outside."""
import os
import pathlib
import resource
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(REPO / name) for name in ("python", "test/cluster", "test/integration", "test/local", "test/vm")]
import guest_image  # noqa: E402
import test_build_secrets  # noqa: E402
import test_credential_claims  # noqa: E402
import test_credential_limits  # noqa: E402
import test_credential_paths  # noqa: E402
import test_credential_programs  # noqa: E402
import test_credential_recipes  # noqa: E402
import test_credential_trust  # noqa: E402
import test_credential_waits  # noqa: E402
import test_manual_recipes  # noqa: E402
import test_ssh  # noqa: E402
from cases import run_suite  # noqa: E402
from client_cases import prepare  # noqa: E402
from cluster import enter_namespace  # noqa: E402
from credential_lab import CredentialCluster  # noqa: E402

if os.geteuid():
    sys.exit("credentials-check needs root")
if not sys.argv[1:] or set(sys.argv[1:]) - {case.__name__ for case in test_build_secrets.CASES}:
    guest_image.base_layout()  # may download, which the namespace cannot
if not sys.argv[1:] or test_credential_recipes.programs_trust_the_ca.__name__ in sys.argv:
    guest_image.programs_layout()
if not sys.argv[1:] or {"browser", "docker_services"} & set(sys.argv):
    guest_image.tools_layout()
    guest_image.services_layout()
if not sys.argv[1:] or test_ssh.ssh.__name__ in sys.argv:
    guest_image.ssh_layout()
enter_namespace()
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
sys.exit(run_suite([test_credential_programs.moves_and_forks, test_credential_programs.snapshots_hold_no_key,
                    test_credential_trust.guests_trust_the_ca,
                    *test_credential_limits.CASES, *test_credential_claims.CASES,
                    *test_credential_paths.CASES, *test_credential_waits.CASES],
                   [*test_credential_claims.ALONE, test_credential_recipes.programs_trust_the_ca, *test_manual_recipes.CASES,
                    test_ssh.ssh, *test_build_secrets.CASES],
                   prepare=prepare, cluster_class=CredentialCluster))
