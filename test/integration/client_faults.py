"""The Python client under disturbances, without sessions, and beside earlier releases. A snapshot of a process guest has none of
its processes, so commands that survive one are in test/vm/qemu_client.py."""
import http.server
import signal
import subprocess
import sys
import threading
import time

from client_cases import (PATIENCE, REPO, commands, commands_are_ended, expect, expect_in, files, interrupted_writes_without_sessions, prepare,
                          processes, raised, sh, start, wait)
from client_tools import Proxy, append_through_cuts, begin, in_background, previous_client, warnings_about
from cocoon_sandbox import CommandLost, Error, Paused, Result, Unsupported, attach, claim

from cases import run_suite
from claims import await_claim
from cluster import enter_namespace
from old_releases import OLDEST_SUPPORTED, folder_of, run_by
from tenants import TenantCluster

STRICT = {"COCOON_SIM_AGENT": "strict"}


def calls_wait_for_a_drain(case):
    user, drained = start(case), threading.Event()
    with user.claim() as box:
        def use():
            count = 0
            while not drained.wait(0.05):
                count += 1
                expect("the file", box.read("/file"), b"kept")
            return count
        box.write("/file", "kept")
        using = in_background(use)
        case.drain(case.nodes[0])
        waiting = [in_background(lambda sessions=sessions: attach(box.name, sessions=sessions, **user.access).shell("echo x >> /once"))
                   for sessions in (True, False)]
        case.await_condition("PodUnschedulable", name=box.set_name)
        expect("calls that have ended while the guest has no host", [call.result() for call in (using, *waiting) if call.done()], [])
        case.add_node()
        expect("the commands", ([call.result().exit_code for call in waiting], box.read("/once")), ([0, 0], b"x\nx\n"))
        drained.set()
        expect("reads were made", using.result() > 0, True)


def resume_waits_for_the_registry(case):
    class Unavailable(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_error(503)
        do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

        def log_message(self, *_):
            pass
    with start(case).claim() as box:
        box.write("/file", "kept")
        box.pause()
        for snapshot in case.nodes[0].snapshots():
            case.nodes[0].cocoon("snapshot", "rm", snapshot)
        case.cluster.registry.kill()
        try:
            with http.server.ThreadingHTTPServer(("127.0.0.1", int(case.cluster.registry_url.rpartition(":")[2])), Unavailable) as server:
                in_background(server.serve_forever)
                resuming = in_background(box.resume)
                time.sleep(20)
                await_claim(case, box.name, "GuestFailed")
                server.shutdown()
        finally:
            case.cluster.registry.start()
        resuming.result()
        expect("the file", box.read("/file"), b"kept")


def idle_guests_resume(case):
    """The threshold is above the traffic with which the test watches the guest."""
    user = start(case, template={"hibernatePolicy": "release", "idle": {"suspendAfter": "10s", "networkThreshold": "1Mi"}})
    with user.claim() as box:
        box.write("/file", "kept")
        box.start(["sleep", "999"])
        both = (box, attach(box.name, sessions=False, **user.access))
        for each in both:
            case.await_phase("Suspended", box.set_name)
            wait("the pod is released", PATIENCE, lambda: not case.pods(box.set_name))
            expect("the file", each.run(["cat", "/file"]).text, "kept")
        box.pause()
        for each in both:
            raised(Paused, "resume()", each.run, ["true"])


def no_false_exit_codes(case):
    user = start(case)
    case.add_node()
    with user.claim() as box:
        def drain():
            case.drain(case.vm_of(case.pods()[box.pod_name])[0])
        for stop, words in ((box.pause, "was hibernated;"), (drain, "was hibernated for an eviction"), (box.delete, "its pod was deleted")):
            running = begin(box, f"echo x >> /{stop.__name__}; sleep 999")
            single = begin(attach(box.name, sessions=False, **user.access), "sleep 999")
            kubectl = user.spawn("kubectl", "exec", box.pod_name, "--", *sh("echo started; sleep 999"))
            kubectl.stdout.readline()
            stop()
            expect_in("kubectl's error", words, kubectl.communicate(timeout=PATIENCE)[1])
            raised(Error, words, single.result)
            if stop == box.delete:
                raised(Error, "the sandbox was deleted", running.result)
            else:
                box.resume()
                raised(CommandLost, "not started again", running.result)
                expect("its runs", box.read(f"/{stop.__name__}"), b"x\n")


def node_agent_is_away(case):
    user = start(case)
    with user.claim() as box:
        running = begin(box, "echo one; until [ -e /go ]; do sleep 0.2; done; echo two; exit 7")
        single = begin(attach(box.name, sessions=False, **user.access), "tail -f /dev/null")
        case.nodes[0].vk.kill()
        time.sleep(3)
        case.nodes[0].vk.start()
        box.write("/go", "")
        expect("the result", running.result(), Result(7, b"one\ntwo\n", b""))
        raised(Error, "the guest's node", single.result)
        expect("the command without a session", processes(box, "tail"), 0)


def silent_host_is_reported(case):
    user, agent = start(case), case.nodes[0].vk
    with user.claim() as box, warnings_about(box.name) as seen:
        running = begin(box, "until [ -e /go ]; do sleep 0.2; done")
        others = [attach(box.name, sessions=sessions, **user.access) for sessions in (True, False)]
        agent.process.send_signal(signal.SIGSTOP)
        try:
            calls = [running, *(in_background(lambda other=other: other.run(["true"])) for other in others)]
            wait("each call warns", PATIENCE, lambda: sum("its host may be down" in text for text in seen()) == 3)
        finally:
            agent.process.send_signal(signal.SIGCONT)
        box.write("/go", "")
        expect("they have waited", [call.result().exit_code for call in calls], [0, 0, 0])


def guest_enforces_the_timeout(case):
    user = start(case, node=STRICT)
    with user.claim() as box:
        client = user.spawn(sys.executable, "-c", f"import cocoon_sandbox, os; box = cocoon_sandbox.attach('{box.name}'); box.run(['true']);"
                                                  "box.shell('setsid sleep 999 & echo; wait', timeout=20, on_stdout=lambda _: os._exit(3))")
        expect("the client has died", client.wait(5 * PATIENCE), 3)
        wait("its command runs", PATIENCE, lambda: processes(box, "sleep"))
        wait("its command has ended", PATIENCE, lambda: not processes(box, "sleep"), 1)


def connections_are_cut(case):
    proxy = Proxy(start(case, node=STRICT))
    with claim("pool", **proxy.access) as box:
        append_through_cuts(box, proxy)


def watch_through_cuts(case):
    proxy, seen = Proxy(start(case, node=STRICT)), []
    with claim("pool", **proxy.access) as box, box.watch("/tmp") as watch:
        proxy.cut_rate = 0.03
        for first in range(0, 12000, 400):
            box.shell(f"seq -f %0200.0f {first} {first + 399} | xargs mkdir", cwd="/tmp", check=True)
            while events := watch.read(wait=False):
                seen += [int(event.path) for event in events]
        proxy.cut_rate = 0
    expect("each event once, and that connections were cut", (seen == list(range(12000)), proxy.cuts > 5), (True, True))


def unconfirmed_command_is_not_repeated(case):
    user = start(case)
    proxy = Proxy(user)
    with user.claim() as box:
        other = attach(box.name, **proxy.access)
        begin(other, "sleep 999")  # keeps the session open
        proxy.lose(responses=True)
        running = in_background(lambda: other.shell("echo x >> /once"))
        wait("it has run", PATIENCE, lambda: box.read("/once"))
        box.pause()
        box.resume()
        proxy.restore()
        raised(CommandLost, "not started again", running.result)
        expect("its runs", other.read("/once"), b"x\n")


def commands_without_sessions(case):
    commands(case, sessions=False)


def ended_without_sessions(case):
    commands_are_ended(case, sessions=False)


def files_without_sessions(case):
    files(case, sessions=False)


STORY = """if True:
    import cocoon_sandbox
    with cocoon_sandbox.claim("pool", env={"A": "a"}) as box:
        box.write("/file", "kept")
        box.pause()
        box.resume()
        result = box.run(["sh", "-c", "cat; printf $A; exit 3"], stdin=box.read("/file"))
        print(hasattr(box, "shell"), result.exit_code, result.text)"""


def variable_turns_sessions_off(case):
    expect("the story", start(case).run("env", "COCOON_SANDBOX_SESSIONS=0", sys.executable, "-c", STORY), (0, "True 3 kepta\n", ""))
    expect("sessions in the node's log", "cocoon-guest-session" in case.nodes[0].vk.log.read_text(), False)


def released_clients_on_this_node(case):
    def releases(*words):
        return subprocess.check_output([REPO / "hack/previous-release", *words], text=True).split()
    user, versions = start(case), releases("--list")
    for version in versions[versions.index(OLDEST_SUPPORTED):]:
        package = previous_client(case.cluster.dir / f"client-{version}", *releases("--commit", version))
        expect(f"the story with {version}",
               user.run("env", f"PYTHONPATH={package.parent}", sys.executable, "-c", STORY + "\nprint(cocoon_sandbox.__path__[0])"),
               (0, f"True 3 kepta\n{package}\n", ""))


def this_client_on_a_released_node(case):
    user, agent = start(case), case.nodes[0].vk
    agent.stop()
    agent.argv = [str(folder_of(OLDEST_SUPPORTED) / "vk-cocoon")]
    agent.start()
    expect("the story", user.run(sys.executable, "-c", STORY), (0, "True 3 kepta\n", ""))


def guest_without_newer_tools(case):
    """The guest keeps the cocoon-guest that its first session under 0.4.0 has started."""
    user = start(case)
    with run_by(case, case.nodes[0], "0.4.0"):
        box = user.claim()
        box.start(["true"]).wait()
    with box:
        expect("a process", box.start(["echo", "x"]).wait().text, "x\n")
        raised(Unsupported, "0.5.0", box.rename, "/tmp", "/new")
        raised(Unsupported, "0.5.0", box.watch, "/tmp")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([calls_wait_for_a_drain, idle_guests_resume, no_false_exit_codes, node_agent_is_away, guest_enforces_the_timeout,
                        connections_are_cut, unconfirmed_command_is_not_repeated, commands_without_sessions, ended_without_sessions,
                        files_without_sessions, interrupted_writes_without_sessions, variable_turns_sessions_off, released_clients_on_this_node,
                        this_client_on_a_released_node, silent_host_is_reported, watch_through_cuts],
                       [resume_waits_for_the_registry, guest_without_newer_tools], prepare, TenantCluster))
