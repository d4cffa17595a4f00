"""Creating, listing, timeouts, pauses, snapshots and forks, also when a replica dies between two writes."""
import concurrent.futures
import contextlib
import datetime
import itertools
import json
import pathlib
import subprocess
import sys

import e2b
import harness
from checks import claims, create, expect_response, own_replica, program_after

from cases import PATIENCE, expect
from claims import claims_of, cocoonpool, take, warm_sets
from cluster import wait
from test_manual import example, user_shell

PAST = {"spec": {"lifecycle": {"shutdownTime": "2020-01-01T00:00:00Z"}}}
# The file has the number of writes after which the replica dies.
DIES = """
import os, pathlib
from cocoon_sandbox._api import Api
call, file = Api.call, pathlib.Path({file!r})
def counting(api, method, *rest):
    response = call(api, method, *rest)
    if method != "GET":
        file.write_text(left := str(int(file.read_text()) - 1))
        if left == "0":
            os._exit(1)
    return response
Api.call = counting
"""
# The first write waits for as long as the file exists.
HESITATES = """
import pathlib, time
from cocoon_sandbox._api import Api
call, file = Api.call, pathlib.Path({file!r})
def late(api, method, *rest):
    if method == "PATCH":
        Api.call = call
        file.touch()
        while file.exists():
            time.sleep(0.05)
    return call(api, method, *rest)
Api.call = late
"""


def story(tenant, replica, *sdk):
    python = harness.python_of(*sdk) if sdk else sys.executable
    subprocess.run([python, pathlib.Path(__file__).with_name("sdk_story.py")], check=True,
                   env=tenant.environment(replica), timeout=10 * PATIENCE)


def minutes_left(sandbox):
    return round((sandbox.get_info().end_at - datetime.datetime.now(datetime.timezone.utc)).total_seconds() / 60)


def name_of(tenant, sandbox):
    return tenant.set_of(sandbox)["metadata"]["name"]


def await_only(case, *names):
    """Those sets and their claims are left, besides the pool's. The garbage collector may need 30 s for a new CRD."""
    def check():
        sets = {found["metadata"]["name"] for found in case.api.get(case.sets)["items"]} - set(warm_sets(case))
        expect("the sets", sets | {claim.get("status", {}).get("setName") for claim in claims(case)}, set(names))
        return True
    wait("the others are gone", PATIENCE + 30, check, 0.3)


def let_time_pass(case):
    """Every expiry is reached."""
    for path in (claims_of(case), case.sets):
        for found in case.api.get(path)["items"]:
            if "shutdownTime" in found["spec"].get("lifecycle", {}):
                case.api.call("PATCH", f"{path}/{found['metadata']['name']}", PAST, "application/merge-patch+json")


def life_of_a_sandbox(case):
    tenant = harness.start(case)
    story(tenant, tenant.server)
    await_only(case)


def each_sdk_in_both_modes(case):
    tenant = harness.start(case)
    for replica, sdk in itertools.product([tenant.server, own_replica(case, tls=False)], [["2.31"], ["2.45"], []]):
        story(tenant, replica, *sdk)


def lists(case):
    tenant = harness.start(case)
    made = [create(tenant, metadata={"odd": str(number % 2)}) for number in range(4)]
    ids = [each.sandbox_id for each in made]

    def listed(order=None, **query):
        pages, found = e2b.Sandbox.list(e2b.SandboxQuery(**query), limit=3, order=order, **tenant.options), []
        while pages.has_next:
            found += [item.sandbox_id for item in pages.next_items()]
        return found
    made[0].pause()
    expect("both orders", (listed(), listed("asc")), (ids[::-1], ids))
    expect("filters", [listed("asc", metadata={"odd": "1"}), listed(state=[e2b.SandboxState.PAUSED]),
                       listed("asc", started_after=made[2].get_info().started_at), listed(template="other")],
           [ids[1::2], ids[:1], ids[2:], []])
    tenant.admin.kubectl("annotate", "--overwrite", "cocoonset", name_of(tenant, made[3]),
                         "e2b.cocoonstack.io/record={")
    expect("beside a damaged record", listed("asc"), ids[:3])


def timeouts(case):
    tenant = harness.start(case, maxClaimDuration="5h")
    sandbox = create(tenant)
    expect("connect only lengthens", [minutes_left(sandbox.connect(seconds)) for seconds in (60, 7200)], [60, 120])
    sandbox.set_timeout(10 * 3600)
    expect("the pool's limit is reported", 295 <= minutes_left(sandbox) <= 300, True)
    expect("a first and a second pause", [sandbox.pause(), sandbox.pause()], [True, False])
    expect_response(tenant.rest("POST", f"/sandboxes/{sandbox.sandbox_id}/timeout", {"timeout": 0}), 409, "paused")
    for route in ("connect", "fork"):
        expect_response(tenant.rest("POST", f"/sandboxes/{sandbox.sandbox_id}/{route}", {"timeout": 0}), 400, "at once")
    let_time_pass(case)
    expect("the timeout after a resume", minutes_left(sandbox.connect(180)), 3)
    sandbox.set_timeout(1)
    await_only(case)
    expect("it runs", sandbox.is_running(), False)


def pauses_and_resumes_by_itself(case):
    tenant = harness.start(case, template={"idle": {"suspendAfter": "1h"}})
    for resumes in (True, False):
        sandbox = create(tenant, lifecycle={"on_timeout": "pause", "auto_resume": resumes})
        sandbox.files.write("/tmp/file", "kept")
        sandbox.set_timeout(0)
        case.await_phase("Suspended", name_of(tenant, sandbox))
        expect("its state", sandbox.get_info().state, "paused")
        if not resumes:
            expect("it runs", sandbox.is_running(), False)
            sandbox.connect(3600)
        with concurrent.futures.ThreadPoolExecutor(25) as threads:
            expect("concurrent calls", set(threads.map(sandbox.files.read, ["/tmp/file"] * 25)), {"kept"})
        expect("its timeout, and losses", (minutes_left(sandbox), case.losses()), (60, {}))
        sandbox.kill()


def reboots_at_a_resume(case):
    def boot_id():
        return sandbox.commands.run("cat /proc/sys/kernel/random/boot_id", user="root").stdout
    tenant = harness.start(case, replicas=0)
    sandbox = create(tenant, envs={"OWN": "value"}, lifecycle={"on_timeout": "pause"})
    boots = [boot_id()]
    sandbox.connect(on_resume="reboot")
    expect("the boot of a sandbox that was running", boot_id(), boots[0])
    for text, stop in (("paused", sandbox.pause), ("expired", lambda: sandbox.set_timeout(0))):
        sandbox.files.write("/file", text, user="root")
        stop()
        case.await_phase("Suspended", name_of(tenant, sandbox))
        sandbox.connect(1800, on_resume="reboot")
        boots.append(boot_id())
        expect("its file and variable", sandbox.commands.run("cat /file; echo $OWN", user="root").stdout, f"{text}value\n")
        expect("its state, timeout and boots", (sandbox.get_info().state, minutes_left(sandbox), len(set(boots))), ("running", 30, len(boots)))


def refused_reboot_restores_no_memory(case):
    """The simulated host has the cocoon CLI, which cannot reboot."""
    tenant = harness.start(case, replicas=0)
    sandbox = create(tenant)
    guests, path = case.boot_ids(), f"/sandboxes/{sandbox.sandbox_id}"
    expect_response(tenant.rest("POST", f"{path}/pause", {"memory": False}), 400, "on_resume")
    sandbox.pause()
    expect_response(tenant.rest("POST", f"{path}/connect", {"memory": "no"}), 400, "memory")
    expect_response(tenant.rest("POST", f"{path}/connect", {"memory": False, "memoryMB": 2048}), 400, "memoryMB")
    expect_response(tenant.rest("POST", f"{path}/connect", {"memory": False}), 409, "Nothing was changed")
    expect("its state", sandbox.get_info().state, "paused")
    sandbox.connect()
    case.expect_kept(guests)


def snapshots_and_forks(case):
    tenant = harness.start(case)
    source = create(tenant, envs={"A": "a", "B": "b"}, metadata={"k": "v"})
    source.files.write("/tmp/file", "kept ")
    script = "cat /tmp/file; echo $A $B"
    for fork in source.fork(count=2, timeout=600):
        expect("a fork", (minutes_left(fork), fork.commands.run(script).stdout, fork.get_info().metadata),
               (10, "kept a b\n", {"k": "v"}))
        fork.kill()
    expect("the ways that the forks took",
           {frame["object"].get("status", {}).get("fromSnapshot", {}).get("reason") for frame in case.set_history.frames},
           {None, "Cloning", "Restored"})
    for name in ("base", "team/My_snapshot:v1"):
        snapshot = source.create_snapshot(name).snapshot_id
        with create(tenant, snapshot, envs={"B": "new"}) as copy:
            expect("a copy", copy.commands.run(script).stdout, "kept a new\n")
        expect_response(tenant.rest("POST", f"/sandboxes/{source.sandbox_id}/snapshots", {"name": name}), 409, "delete")
        expect("deleted", e2b.Sandbox.delete_snapshot(snapshot, **tenant.options), True)
        expect_response(tenant.rest("POST", "/sandboxes", {"templateID": snapshot}), 404, "CocoonPool")
    expect_response(tenant.rest("DELETE", "/templates/base"), 501, "kubectl delete")
    wait("no snapshot is left", PATIENCE, lambda: not case.api.get(case.snapshots)["items"])


def replica_restarts(case):
    tenant, replica = harness.start(case), own_replica(case)
    sandbox = create(tenant, replica=replica)
    command = sandbox.commands.run("sleep 999", background=True, timeout=0)
    replica.kill()
    replica.start()
    for each in (sandbox, e2b.Sandbox.connect(sandbox.sandbox_id, **tenant.options)):
        expect("its commands", [process.pid for process in each.commands.list()], [command.pid])
    expect("the exit status after SIGTERM", replica.stop(), 0)


def replica_dies_after_each_write(case):
    tenant, file = harness.start(case), case.cluster.dir / "writes-left"
    replica = own_replica(case, program=program_after(DIES.format(file=str(file))))

    def die(writes, method, path, body=None):
        file.write_text(str(writes))
        with contextlib.suppress(OSError):
            replica.request(method, path, {"X-API-Key": tenant.key}, body)
        expect("the replica's exit status", replica.process.wait(PATIENCE), 1)
        replica.start()
    for writes in (1, 2, 3, 4):
        die(writes, "POST", "/sandboxes", {"templateID": "base"})
        expect("listed sandboxes", len(json.loads(tenant.rest("GET", "/v2/sandboxes").text)), int(writes == 4))
        let_time_pass(case)
        await_only(case)
    sandbox = create(tenant)
    name, path = name_of(tenant, sandbox), f"/sandboxes/{sandbox.sandbox_id}"
    boot_id = case.boot_ids()[f"{name}-0"]
    for route, writes, phase in (("pause", 1, "Suspended"), ("connect", 1, "Running"), ("connect", 2, "Running")):
        die(writes, "POST", f"{path}/{route}")
        case.await_phase(phase, name)
        let_time_pass(case)
        case.await_phase("Suspended", name)
    for writes in (1, 2):
        die(writes, "POST", f"{path}/fork")
        let_time_pass(case)
        await_only(case, name)
    expect("the forks' snapshots expire",
           ["ttlSecondsAfterFinished" in found["spec"] for found in case.api.get(case.snapshots)["items"]], [True] * 2)
    sandbox.connect()
    expect("the guest", (case.boot_ids()[f"{name}-0"], case.losses()), (boot_id, {}))
    die(1, "DELETE", path)
    await_only(case)


def late_timeout_spares_a_pause(case):
    tenant, file = harness.start(case), case.cluster.dir / "hesitates"
    replica, sandbox = own_replica(case, program=program_after(HESITATES.format(file=str(file)))), create(tenant)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        late = threads.submit(replica.request, "POST", f"/sandboxes/{sandbox.sandbox_id}/timeout",
                              {"X-API-Key": tenant.key}, {"timeout": 0})
        wait("it has read the running sandbox", PATIENCE, file.exists)
        sandbox.pause()
        file.unlink()
        expect_response(late.result(), 409, "paused")
    expect("it resumes", sandbox.connect().is_running(), True)


def abandoned_create(case):
    """With autoPause, a sandbox whose id no caller has got would stay for good."""
    tenant = harness.start(case)
    case.apply(cocoonpool(case, "empty", replicas=0, whenEmpty="Wait"))
    with contextlib.closing(tenant.server.connect()) as connection:
        connection.request("POST", "/sandboxes", '{"templateID": "empty", "autoPause": true}',
                           {"X-API-Key": tenant.key})
        wait("its claim", PATIENCE, lambda: claims(case))
    case.apply(cocoonpool(case, "empty", replicas=0, whenEmpty="Create"))
    await_only(case)


def other_users_of_the_objects(case):
    tenant = harness.start(case)
    sandbox = create(tenant)
    fork, = sandbox.fork()
    take(case, name := name_of(tenant, fork), pool="base")
    expect("a fork whose name a claim has taken", (fork.connect().is_running(), fork.kill()), (True, True))
    tenant.admin.kubectl("delete", "cocoonclaim", name)
    for path in (f"cocoonclaim/e2b-{sandbox.sandbox_id[:16]}", f"cocoonset/{name_of(tenant, create(tenant))}"):
        tenant.admin.kubectl("delete", "--cascade=foreground", "--wait=false", path)
    await_only(case)


def restored_from_a_backup(case):
    """With the commands of docs/reference/snapshots.md#backups."""
    tenant = harness.start(case, replicas=0)
    sandboxes = [create(tenant), create(tenant, lifecycle={"on_timeout": "pause"})]
    guests = case.boot_ids()
    sandboxes[0].pause()
    expect("owners that a tool could restore", [each["metadata"].get("ownerReferences") for each in claims(case)],
           [None, None])
    shell = user_shell(case, case.cluster.dir / "backup")
    shell(example("backup.sh"))
    case.kubectl("delete", "cocoonpools,cocoonclaims,cocoonsets", "--all")
    shell(example("restore.sh"))
    for sandbox in sandboxes:
        wait("its claim has found it", PATIENCE, lambda path=f"/sandboxes/{sandbox.sandbox_id}":
             tenant.rest("GET", path).status == 200)
        restored = e2b.Sandbox.connect(sandbox.sandbox_id, **tenant.options)
        expect("a command", restored.commands.run("echo x").stdout, "x\n")
    case.expect_kept(guests)


QUICK = [life_of_a_sandbox]
CASES = [*QUICK, each_sdk_in_both_modes, lists, timeouts, pauses_and_resumes_by_itself, snapshots_and_forks,
         replica_restarts, replica_dies_after_each_write, late_timeout_spares_a_pause, abandoned_create,
         other_users_of_the_objects, restored_from_a_backup, refused_reboot_restores_no_memory]
REAL = [pauses_and_resumes_by_itself, reboots_at_a_resume, snapshots_and_forks]
