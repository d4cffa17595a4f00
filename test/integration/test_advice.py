#!/usr/bin/env python3
"""Each command that a message recommends is one that the plugin understands, and a test runs it if it changes anything."""
import os
import pathlib
import re
import shlex
import subprocess
import sys
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from advice import recommendations
from case_runner import run_unittests
from cluster import REPO

PLUGIN = REPO / "build" / os.environ.get("VARIANT", "release") / "kubectl-cocoon"
READS = r"kubectl (get|describe|logs|top|wait|cocoon (list|snapshots|status|doctor|shell))\b"
# These only name a command or a flag, and leave its arguments to the user.
NAMES = (r"kubectl cocoon( [a-z]+| %s| doctor --upgrade)?|kubectl (certificate approve|delete|proxy|uncordon)|helm (template|upgrade)"
         r"|docker (login|save)|cocoon-operator apply-crds")
OF_OTHER_TOOLS = {"docker load -i %s", "pip install './python[build]'", "make interpreter-image", "make up E2B=1"}

UNDO = "integration/test_undo.py "
WAITS, FAULTS, ADMINISTRATORS = (f"integration/test_advice_commands.py advice_after_{what}"
                                 for what in ("a_timeout", "a_fault", "a_mistake_of_an_administrator"))
CANCEL = """--type=merge -p '{"spec":{"restore":null}}'"""
# The case that runs each other command, by the file of its message.
RUN_BY = {
    ("act/actions.c", "cocoon snapshot rm %s"): FAULTS,
    ("act/actions.c", "kubectl annotate pod -n %s %s %s=true"): UNDO + "starting_over_leaves_an_undo",
    ("memory/advice.c", "kubectl cocoon fork -n %s %s recovered%s"): UNDO + "undone_edit_names_both_guests",
    ("memory/advice.c", "kubectl cocoon restore -n %s %s %s"): UNDO + "undone_edit_names_both_guests",
    ("memory/advice.c", """kubectl patch -n %s cocoonset %s --type=merge -p '{"spec":{"agent":{"mode":"clone","image":"%s:%s"%s}}}'"""):
        UNDO + "refused_snapshots_leave_tags_that_expire",
    ("fleet/lost_hosts.c", "kubectl delete node %s"): ADMINISTRATORS,
    ("fleet/lost_hosts.c", "kubectl taint node %s node.kubernetes.io/out-of-service-"): ADMINISTRATORS,
    ("snapshot/lost_vms.c", "kubectl cocoon fork -n %s %s NEW-SET"): "integration/test_lost_vms.py only_writers_of_sets_get_it",
    ("snapshot/lost_vms.c", "kubectl delete cocoonsnapshot -n %s %s"): "integration/test_lost_vms.py only_writers_of_sets_get_it",
    ("upgrade/decide.c", "kubectl label node HOST cocoonstack.io/allow-emulation=true"): ADMINISTRATORS,
    ("cluster/new_sandbox.c", "kubectl cocoon delete -n %s %s"): FAULTS,
    ("cluster/set_names.c", "kubectl cocoon %s %s"): WAITS,
    ("commands/change.c", "kubectl cocoon %s -n %s %s"): WAITS,
    ("commands/change.c", "kubectl cocoon migrate -n %s %s %s"): WAITS,
    ("commands/delete_remains.c", "kubectl cocoon restore -n %s %s latest"): UNDO + "delete_promises_only_its_own_save",
    ("commands/fork.c", "kubectl cocoon delete -n %s %s"): WAITS,
    ("commands/hibernate.c", "kubectl cocoon hibernate -n %s %s%s"): WAITS,
    ("commands/main_pod.c", "kubectl cocoon hibernate --wake -n %s %s"): WAITS,
    ("commands/main_pod.c", "kubectl cocoon suspend -n %s %s"): WAITS,
    ("commands/main_pod.c", "kubectl cocoon wake -n %s %s"): WAITS,
    ("commands/reboot.c", "kubectl annotate -n %s cocoonset %s cocoonset.cocoonstack.io/reboot-request-"): WAITS,
    ("commands/restore.c", f"kubectl patch -n %s cocoonset %s {CANCEL}"): WAITS,
    ("commands/snapshots.c", "kubectl cocoon fork %s:latest NEWSET"): FAULTS,
    ("commands/take_snapshot.c", "kubectl cocoon delete -n %s snapshot/%s"): WAITS,
    ("doctor/certificates.c", "kubectl certificate approve %s"):
        "integration/test_plugin.py test_doctor_names_pending_and_denied_certificate_requests",
    ("doctor/crds.c", "kubectl apply --server-side --force-conflicts -f charts/cocoon/crds"): ADMINISTRATORS,
    ("doctor/nodes.c", "kubectl label node HOST cocoonstack.io/vm-host=true"): ADMINISTRATORS,
    ("doctor/operator.c", "kubectl scale deployment cocoon-operator -n %s --replicas=2"): ADMINISTRATORS,
    ("_cli/build.py", "kubectl cocoon create --snapshot NAME"): FAULTS,
    ("_cli/build.py", "kubectl cocoon create%s --snapshot %s"): FAULTS,
    ("_cli/export.py", "kubectl cocoon image load %s"): "vm/exports.py a_prepared_sandbox_leaves_as_an_image",
    ("cocoon_sandbox/_objects.py", "kubectl delete -n %s %s"): FAULTS,
    ("cocoon_sandbox/_reboot.py", "kubectl annotate -n %s %s %s-"): WAITS,
    ("cocoon_sandbox/_restore.py", f"kubectl patch -n %s %s {CANCEL}"): WAITS,
    ("cocoon_sandbox/aio.py", "kubectl delete -n %s cocoonsnapshot %s"): FAULTS,
    ("e2b/errors.py", "cocoon-sandbox-e2b create-key"): "e2b/cases_builds.py templates_are_built_and_reused",
    ("e2b/tokens.py", "cocoon-sandbox-e2b create-key"): "e2b/cases_builds.py templates_are_built_and_reused",
}


def complaint_about(command):
    """The plugin parses the line first, and then stops at the missing kubeconfig or file."""
    line = command.replace("cocoon %s ", "cocoon suspend ").replace("create%s", "create").replace("%s", "a").replace("NAME", "a")
    words = shlex.split(re.sub("NEW-?SET", "b", line))[2:]
    if re.fullmatch(NAMES, command):
        words = [*words[:1], "--help"]
    done = subprocess.run([PLUGIN, "--kubeconfig=/nonexistent", *words], env={}, cwd="/", stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=60, check=False)
    return done.stderr if "See 'kubectl cocoon help'" in done.stderr or done.returncode < 0 else ""


class Advice(unittest.TestCase):
    maxDiff = None

    def test_the_plugin_parses_each_of_its_commands(self):
        commands = {command for _, command in recommendations() if re.match("kubectl cocoon (?!%s$)", command)}
        self.assertEqual([(command, complaint) for command in sorted(commands) if (complaint := complaint_about(command))], [])
        for wrong in ("kubectl cocoon remake", "kubectl cocoon wake --force %s", "kubectl cocoon restore -n %s %s %s %s"):
            self.assertTrue(complaint_about(wrong), wrong)

    def test_a_case_runs_each_command_that_changes_something(self):
        found = {("/".join(file.split("/")[-2:]), command) for file, command in recommendations()
                 if not (re.match(READS, command) or re.fullmatch(NAMES, command) or command in OF_OTHER_TOOLS)}
        self.assertEqual(found, set(RUN_BY), "run the new command in a test, and name that test in RUN_BY")
        for file, *cases in map(str.split, RUN_BY.values()):
            text = (REPO / "test" / file).read_text()
            self.assertEqual([case for case in cases if f"def {case}(" not in text], [])


if __name__ == "__main__":
    sys.exit(run_unittests(__name__))
