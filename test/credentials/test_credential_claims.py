"""Whose key a claim, a fork and a new set get, through the plugin and the Python client. The guests are simulated."""
import asyncio
import base64
import os
import select
import signal
import subprocess
import termios

from cases import PATIENCE, cocoonset, expect, expect_in
from claims import await_claim, claims_of, cocoonclaim, cocoonpool, fill_pool
from client_cases import Tenant, raised
from client_forks import plugin
from cluster import IMAGE, wait
from cocoon_sandbox import ConditionError, Unsupported, aio, attach, create
from credential_lab import Lab, egress, served
from https_probe import API, RELAYED
from tenants import account_with_rules
from test_claims import rule
from test_guest_sizes import operator_of_0_4


def start(case, *secrets):
    lab = Lab(case)
    lab.add_host()
    return lab, Tenant(case), {name: served(lab.add_secret(name)) for name in secrets}


def forks_keep_the_replacement(case):
    lab, user, keys = start(case, "own", "other")
    fill_pool(case, cocoonpool(case, template={"egress": egress({API: "missing"}, RELAYED)}))
    raised(ConditionError, "no credential for", user.claim, credentials={RELAYED: "own"})
    box = asyncio.run(aio.claim("pool", credentials={API: "own"}, **user.access))
    expect("the claim's first request", lab.guest(box.set_name).ask(), keys["own"])
    expect("its guest was warm", await_claim(case, box.name)["warm"], True)
    expect("the client's fork", lab.guest(asyncio.run(box.fork()).name).ask(), keys["own"])
    snapshot = asyncio.run(box.snapshot())
    for name, flags in (("own", []), ("other", [f"--credential={API}=other"])):
        plugin(user, "fork", snapshot, name, "--wait", *flags)
        expect(f"the plugin's fork with {flags}", lab.guest(name).ask(), keys[name])
    for name, flag, words in (("wide", "unlisted.org=own", "does not allow"), ("bad", f"{API}=missing", "runs without its credentials")):
        expect_in("the plugin's error", words, plugin(user, "fork", snapshot, name, "--wait", "--credential", flag, status=1))


def snapshots_grant_nothing(case):
    lab, user, keys = start(case, "own", "shared")
    template = {"egress": egress({API: "shared"})}
    case.apply(cocoonpool(case, template=template, replicas=0))
    plugin(user, "claim", "pool", "--credential", f"{API}=own")
    source = user.claims()[0]["status"]["setName"]
    expect("the source", lab.guest(source).ask(), keys["own"])
    plugin(user, "snapshot", source, "taken", "--wait")
    case.apply(cocoonpool(case, "copies", {**template, "fromSnapshot": "taken"}, replicas=0))
    account_with_rules(case, "author", rule("cocoonclaims", "create")).api.must("POST", claims_of(case), cocoonclaim("x", "copies"))
    expect("a claim from its snapshot", lab.guest(await_claim(case, "x")["setName"]).ask(), keys["shared"])
    case.start(cocoonset(fromSnapshot="taken", egress=egress({}, API)))
    expect("a set from its snapshot", lab.guest().ask(), served())


def create_waits_for_credentials(case):
    def new(credentials):
        spec = {"nodePool": case.pool, "egress": egress({}, RELAYED), "agent": {"lockRootPassword": False}}
        return create(IMAGE, spec=spec, credentials=credentials, **user.access)
    lab, user = Lab(case), Tenant(case)
    key = lab.add_secret()
    case.apply(cocoonset(egress=egress({API: "missing"})))
    wait("the missing label in the status", PATIENCE, lambda: "egress-credentials" in user.run("kubectl", "cocoon", "status")[1], 1)
    lab.add_host()
    lab.await_reason("SecretNotFound")
    wait("the missing Secret in the status", PATIENCE, lambda: "its credentials: " in user.run("kubectl", "cocoon", "status")[1], 1)
    guest = lab.guest(new({API.upper(): "secret/key"}).name)
    expect("the first requests", (guest.ask(), guest.ask(RELAYED)), (served(key), served()))
    raised(ConditionError, "SecretNotFound", new, {API: "missing"})
    raised(TypeError, "must map", new, "key")
    expect("a key in the error", key in str(raised(ValueError, "must map", new, {API: key})), False)


def revoked_key_locks_no_one_out(case):
    lab, user, _ = start(case, "own")
    template = {"egress": egress({API: "missing"}), "agent": {"command": ["sleep", "999"]}}
    case.apply(cocoonpool(case, template=template, replicas=0))
    claimed = user.claim(credentials={API: "own"})
    boxes = [claimed, claimed.fork()]
    for box in boxes:
        box.pause()
    case.api.must("DELETE", f"{case.core}/secrets/own")
    for box in boxes:
        again = attach(box.name, **user.access)
        again.resume(timeout=PATIENCE)
        lab.await_reason("SecretNotFound", box.set_name)
        expect("a command", again.run(["echo", "in"]).text, "in\n")
    await_claim(case, claimed.name, "CredentialsNotReady", "not found")
    for verb in ("suspend", "wake"):
        plugin(user, verb, claimed.name, "--wait")


def terminal_hides_the_key(case):
    user, (screen, terminal) = Tenant(case), os.openpty()
    for descriptor in (screen, terminal):
        case.stack.callback(os.close, descriptor)

    def read_until(end, shown=b""):
        while end not in shown:
            expect(f"more output after {shown}", select.select([screen], [], [], PATIENCE)[0], [screen])
            shown += os.read(screen, 4096)
        return shown
    for key, result in ((b"k3y-1", b"created"), (b"k3y-2", b"configured"), (None, b"interrupted")):
        process = subprocess.Popen([f"{case.cluster.build}/kubectl-cocoon", "credential", "key", "--domain", API, "--bearer", "-v=9",
                                    f"--kubeconfig={user.kubeconfig}"], stdin=terminal, stdout=terminal, stderr=terminal)
        case.stack.callback(process.kill)
        read_until(b"(hidden): ")
        if key:
            os.write(screen, key + b"\n")
        else:
            process.send_signal(signal.SIGINT)
        expect("the key on the screen", b"k3y" in read_until(result), False)
        expect("exit status and echo", (process.wait(PATIENCE), termios.tcgetattr(terminal)[3] & termios.ECHO), (int(not key), termios.ECHO))
    expect("the value", base64.b64decode(case.api.get(f"{case.core}/secrets/key")["data"]["value"]), b"Bearer k3y-2")


def older_operator_is_noticed(case):
    with operator_of_0_4(case.cluster):
        _, user, _ = start(case, "own", "shared")
        case.apply(cocoonpool(case, template={"egress": egress({API: "shared"})}, replicas=0))
        raised(Unsupported, "CRDs of 0.8.0", user.claim, credentials={API: "own"})
        expect_in("the plugin's error", "CRDs of 0.8.0", plugin(user, "claim", "pool", f"--credential={API}=own", status=1))
        case.apply(cocoonclaim("old", credentials=[{"domain": API, "secretName": "own"}]))
        await_claim(case, "old")
    await_claim(case, "old", "CredentialsNotReady", "does not name")


CASES = [forks_keep_the_replacement, snapshots_grant_nothing, create_waits_for_credentials, revoked_key_locks_no_one_out,
         terminal_hides_the_key]
ALONE = [older_operator_is_noticed]
