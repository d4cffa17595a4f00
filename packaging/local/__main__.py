"""usage: python3 -m local up|down|env. It builds as the invoking user, and runs itself again as root.

Root has three more verbs: `start` and `fill` are the halves of `up`, and `stop` is the systemd unit's stop command."""
import argparse
import fcntl
import json
import os
import signal
import subprocess
import sys
import time
from typing import IO

from . import access, build, image, lifecycle, root, runtime, systemd
from .commands import REPO, RUN, SYSTEM_PATH, Failure, say
from .data import Data

DEFAULT_DATA = "/var/lib/cocoon-local"
USAGE = """
Cocoon is up.

    eval "$(make -s env{data})"    # gives this shell kubectl, its plugin, and a python3 with the client
    kubectl cocoon status
    kubectl cocoon claim python -- uname -a
    make down{data}    # hibernates every guest; {reboot}
"""


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="local", description=__doc__)
    parser.add_argument("verb", choices=["up", "down", "env", "start", "fill", "stop"])
    parser.add_argument("--build", default="build/release")
    parser.add_argument("--data", default=os.environ.get("COCOON_DATA") or DEFAULT_DATA)
    parser.add_argument("--image", default=os.environ.get("IMAGE", ""))
    parser.add_argument("--e2b", default=os.environ.get("E2B", ""))
    parser.add_argument("--runtime", default=os.environ.get("HOST_RUNTIME", ""))
    parser.add_argument("--qemu", type=json.loads, default={}, help="set by the unprivileged half for the privileged one")
    parser.add_argument("--delete", default="")
    parser.add_argument("--parts", type=json.loads, help="set by the unprivileged half for the privileged one")
    return parser.parse_args()


def _as_root(data: Data, verb: str, parts: build.Parts, *flags: str) -> list[str]:
    # The working directory stands in for PYTHONPATH, which sudo drops.
    return [*systemd.new_scope(data, build.as_root()), "env", "-C", str(REPO / "packaging"),
            os.path.realpath(sys.executable), "-B", "-m", "local", verb, f"--data={data.root}",
            f"--parts={json.dumps(parts)}", *flags]


def _wants_e2b(data: Data, options: argparse.Namespace) -> bool:
    if options.e2b not in ("", "0", "1"):
        raise Failure(f"E2B={options.e2b}: use 1 to turn on the server for E2B's SDKs, or 0 to turn it off")
    return bool(options.e2b == "1") if options.e2b else data.has_e2b


def unprivileged(options: argparse.Namespace) -> None:
    data = Data(options.data)
    if options.verb == "env":
        return say(access.shell_variables(data))
    if options.delete not in ("", "0", "1"):
        raise Failure(f"DELETE_DATA={options.delete}: use 1 to delete all guests and snapshots")
    root.check(data)
    parts = {}
    if options.verb == "up":
        if data.root.is_relative_to(REPO):
            raise Failure(f"COCOON_DATA={data.root}: cleaning the checkout would delete the guests; use a directory outside it")
        image.check(options.image)
        runtime.check(data, options.runtime)
        options.qemu = runtime.given_settings()
        parts = build.missing_parts(data, options.build, options.image, _wants_e2b(data, options), runtime.wanted(data, options.runtime))
    verb, name, choices = options.verb, options.image, (f"--e2b={options.e2b}", f"--runtime={options.runtime}",
                                                        f"--qemu={json.dumps(options.qemu)}")
    if verb == "up" and image.may_be_local(name):
        if status := subprocess.Popen(_as_root(data, "start", parts, "--image=", *choices)).wait():
            sys.exit(status)
        verb, name = "fill", image.load(Data(options.data), name)
    words = _as_root(data, verb, parts, f"--image={name}", f"--delete={options.delete}", *choices)
    os.execvp(words[0], words)


def _up(data: Data, options: argparse.Namespace) -> None:
    if options.verb != "fill":
        lifecycle.start(data, int(os.environ.get("SUDO_UID", "0")), options.parts, options.image,
                        _wants_e2b(data, options), options.runtime, options.qemu)
    if options.verb != "start":
        lifecycle.fill(data, options.image)
        # WSL allows a shutdown only 10 seconds, which is too short to save the guests.
        is_saved = systemd.is_installed(data) and "microsoft" not in os.uname().release.lower()
        say(USAGE.format(data="" if str(data.root) == DEFAULT_DATA else f" COCOON_DATA={data.root}",
                         reboot="so does a reboot" if is_saved else "run it before a reboot"))
        if data.has_e2b:
            say("In a shell with the variables of make env, E2B's SDKs use this machine; see docs/e2b.md.")


def _try_lock(lock: IO[str]) -> bool:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _stop_unit(lock: IO[str], path: str) -> None:
    """The lock's holder may be a `make down` that has removed the unit, and waits for this command to end."""
    while systemd.UNIT.exists():
        if _try_lock(lock):
            return lifecycle.shut_down(Data(path))
        time.sleep(0.1)


def privileged(options: argparse.Namespace) -> None:
    os.umask(0o022)
    os.environ["PATH"] = SYSTEM_PATH
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RUN.mkdir(0o700, exist_ok=True)
    with open(RUN / "lock", "w") as lock:
        if options.verb == "stop":
            return _stop_unit(lock, options.data)
        if not _try_lock(lock):
            say("Waiting for another make up or make down")
            fcntl.flock(lock, fcntl.LOCK_EX)
        data = Data(options.data)
        if options.verb != "down":
            _up(data, options)
        elif not data.exists:
            say(f"{data.root} has no installation. If yours is elsewhere, set COCOON_DATA.")
        elif options.delete == "1":
            lifecycle.delete(data)
        else:
            lifecycle.down(data)


def main() -> None:
    options = parse()
    target = {"start": "up", "fill": "up", "stop": "down"}.get(options.verb, options.verb)
    try:
        (unprivileged if options.parts is None else privileged)(options)
    except (Failure, OSError) as failure:
        sys.exit(f"make {target}: {failure}")
    except KeyboardInterrupt:
        print(f"\nmake {target}: interrupted; run make up or make down to finish", file=sys.stderr)
        sys.exit(130)


if __name__ == "__main__":
    main()
