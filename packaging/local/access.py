"""What the user gets: a kubeconfig, variables for a shell, and a first run of the client."""
import json
import signal
import subprocess
import textwrap

from . import credentials, e2b, registry
from .commands import REPO, SYSTEM_PATH, Failure, say
from .data import Data, write


def grant(data: Data) -> None:
    write(data.user / "kubeconfig", credentials.kubeconfig(data, "admin"), owner=data.state.owner)
    write(data.user / "registry.json", json.dumps({"auths": registry.logins(data)}), owner=data.state.owner)


def shell_variables(data: Data) -> str:
    if not (data.user / "kubeconfig").exists():
        raise Failure(f"{data.root} has no installation; run make up")
    spare = f":{data.spare_tools}" if data.state.in_root else ""
    lines = [f'export KUBECONFIG={data.user}/kubeconfig', f'export PATH="{data.client}/bin:$PATH{spare}"',
             f'export OCI_REGISTRY={registry.snapshots(data)}',
             f'export DOCKER_AUTH_CONFIG="$(cat {data.user}/registry.json)"']
    if data.has_e2b:
        lines += [f"export {name}={value}" for name, value in e2b.variables(data).items()]
        lines.append(f'export E2B_API_KEY="$(cat {e2b.key_file(data)})"')
    return "\n".join(lines)


def run_example(data: Data) -> None:
    """Only claims a guest and runs a command, since every `make up` waits for it."""
    lines = (REPO / "python/examples/hello.py").read_text()
    say(f"Running an example\n\n{textwrap.indent(lines, '    ')}")
    # In its own session, so that it gets exactly one SIGINT, upon which it deletes its claim.
    with subprocess.Popen([data.client / "bin/python", "-I", "-c", lines], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                          env={"PATH": SYSTEM_PATH, "KUBECONFIG": f"{data.user}/kubeconfig"}, start_new_session=True) as client:
        try:
            errors = client.communicate()[1]
        except KeyboardInterrupt:
            client.send_signal(signal.SIGINT)
            client.communicate()
            raise
    if client.returncode:
        raise Failure("run python/examples/hello.py: " + errors.strip().rpartition("\n")[2])
