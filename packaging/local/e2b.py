"""The optional server for E2B's SDKs. It runs as a user of its own, with the ServiceAccount that the chart gives it."""
import base64
import json
import pathlib
import pwd
import secrets
import shutil

from . import api, build, chart, credentials, pool, ports, registry, resident, web
from .commands import SYSTEM_PATH, Failure, run, say, succeeds, wait
from .data import Data, read, write
from .processes import Process, Spec

SERVER = "cocoon-sandbox-e2b"
USER = 65529  # neither Debian nor systemd allocates it; `nobody` is shared with programs that could read the secret
ACCOUNT, PORTS_ROLE, KEY_NAME = "cocoon-e2b", "cocoon-e2b-ports", "local"
APPLY = ("apply", "--server-side", "--force-conflicts", "--validate=false", "-f", "-")
# The copy of Python must look for neither its libraries nor the CAs in the folder of the original.
WRAPPER = """#!/bin/sh
export LD_LIBRARY_PATH={server}/python/lib SSL_CERT_FILE="${{SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}}"
exec {server}/python/bin/python3 -I -S {server} "$@"
"""


def key_file(data: Data) -> pathlib.Path:
    return data.user / "e2b-key"


def variables(data: Data) -> dict[str, str]:
    """Browsers resolve all names below localhost, but not every C library does, so the SDKs also get an address."""
    url = f"http://{data.address('e2b')}"
    return {"E2B_API_URL": url, "E2B_SANDBOX_URL": url, "E2B_DOMAIN": f"e2b.localhost:{data.state.ports['e2b']}"}


def _check_user(data: Data) -> None:
    if names := [account.pw_name for account in pwd.getpwall() if account.pw_uid == USER]:
        raise Failure(f"start {SERVER}: its user id {USER} belongs to {names[0]}; change that account, or use E2B=0")
    if not succeeds("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "test", "-x", data.root):
        raise Failure(f"start {SERVER}: it runs without root, and cannot enter {data.root}; "
                      "run chmod o+x on the directories above that, or use E2B=0")


def _install(data: Data, parts: build.Parts) -> None:
    data.e2b.mkdir(exist_ok=True)
    for name in (each.name for each in pool.of_e2b(data) if f"{each.name}-image" in parts):
        # Each build has its own tag, because existing sandboxes name the earlier ones.
        image = registry.push_image(data, pathlib.Path(parts[f"{name}-image"]), name, tag="")
        write(pool.image_file(data, name), image, 0o644)
    if "e2b" in parts:
        stop(data)
        (data.e2b / "version").unlink(missing_ok=True)
        shutil.rmtree(data.e2b / "server", ignore_errors=True)
        run("cp", "-rT", "--no-preserve=mode", parts["e2b"], data.e2b / "server")
        (data.e2b / "server/python/bin/python3").chmod(0o755)
        run("sync", "--file-system", data.root)
        write(data.e2b / "version", parts["sources"], 0o644)
    write(data.bin / SERVER, WRAPPER.format(server=data.e2b / "server"), 0o755)
    run("ln", "-sfT", data.bin / SERVER, data.client / "bin" / SERVER)


def _account_token(data: Data) -> str:
    def token() -> str:
        found = json.loads(api.call(data, "GET", f"/api/v1/namespaces/cocoon-system/secrets/{ACCOUNT}-token"))
        return base64.b64decode(found.get("data", {}).get("token", "")).decode()
    secret = {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
              "metadata": {"name": f"{ACCOUNT}-token", "namespace": "cocoon-system",
                           "annotations": {"kubernetes.io/service-account.name": ACCOUNT}}}
    rights = chart.render(data, "--set=e2b.enabled=true,e2b.domain=localhost", "--show-only=templates/e2b-rbac.yaml")
    api.kubectl(data, *APPLY, stdin=f"{rights}\n---\n{json.dumps(secret)}")
    wait(f"the ServiceAccount {ACCOUNT}", lambda: "" if token() else "it has no token yet")
    return token()


def _start(data: Data) -> None:
    secret, kubeconfig, temporary = (data.e2b / name for name in ("secret", "kubeconfig", "tmp"))
    # The Kubernetes client keeps the CA in a temporary file, and systemd deletes old files in /tmp.
    temporary.mkdir(0o700, exist_ok=True)
    shutil.chown(temporary, USER, USER)
    write(secret, read(secret) or secrets.token_hex(32), 0o400, USER)
    write(kubeconfig, credentials.kubeconfig(data, ACCOUNT, _account_token(data)), 0o400, USER)
    command = [*resident.command("local.unprivileged"), str(USER), str(data.state.ports["e2b"]), str(data.bin / SERVER),
               "serve", "--listen=fd:3", f"--domain={variables(data)['E2B_DOMAIN']}", f"--secret-file={secret}"]
    process = Process(data, SERVER)
    process.start(Spec(command, {"PATH": SYSTEM_PATH, "KUBECONFIG": str(kubeconfig), "TMPDIR": str(temporary)},
                       f"{secret.stat().st_mtime_ns} {kubeconfig.stat().st_mtime_ns}"))
    process.wait_until_ready(lambda: web.error_of(lambda: web.request("GET", f"http://{data.address('e2b')}/healthz")))


def _grant_key(data: Data) -> None:
    """Replaces a key that was revoked."""
    key, url = read(key_file(data)), f"http://{data.address('e2b')}/v2/sandboxes?limit=1"
    if not key or web.error_of(lambda: web.request("GET", url, {"X-API-Key": key})):
        admin = {"PATH": SYSTEM_PATH, "KUBECONFIG": str(credentials.kubeconfig_file(data, "admin"))}
        key = run(data.bin / SERVER, "create-key", KEY_NAME, env=admin | variables(data))
    write(key_file(data), key, owner=data.state.owner)


def _turn_on(data: Data) -> None:
    """Runs only when the server was off, so the user's later changes to the RoleBinding and the pools stay."""
    api.kubectl(data, *APPLY, stdin=json.dumps({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": PORTS_ROLE},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": PORTS_ROLE},
        "subjects": [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": "cocoon-system"}]}))
    for each in pool.of_e2b(data):
        pool.scale(data, each, 1)
    ports.choose(data, "e2b")


def _turn_off(data: Data) -> None:
    """Sandboxes, keys and the secret stay, for the next E2B=1."""
    say("Turning off the server for E2B's SDKs; its sandboxes stay")
    stop(data)
    api.kubectl(data, "delete", "rolebinding", PORTS_ROLE, "--ignore-not-found")
    for each in pool.of_e2b(data):
        pool.scale(data, each, 0)
    del data.state.ports["e2b"]
    data.save()


def apply(data: Data, parts: build.Parts, is_wanted: bool) -> None:
    """The controllers must run."""
    if not is_wanted:
        if data.has_e2b:
            _turn_off(data)
        return
    say("Starting the server for E2B's SDKs")
    _check_user(data)
    _install(data, parts)
    if not data.has_e2b:
        _turn_on(data)
    _start(data)
    _grant_key(data)


def stop(data: Data) -> None:
    Process(data, SERVER).stop()
