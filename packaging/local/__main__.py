"""usage: python3 -m local up|down|env. It builds as the invoking user, and runs itself again as root."""
import argparse
import fcntl
import json
import os
import signal
import sys

from . import access, build, lifecycle, pool
from .commands import REPO, SYSTEM_PATH, Failure, say
from .data import Data
from .processes import RUN

DEFAULT_DATA = "/var/lib/cocoon-local"
USAGE = """
Cocoon is up.

    eval "$(make -s env{data})"    # gives this shell kubectl, its plugin, and a python3 with the client
    kubectl cocoon status
    kubectl cocoon claim python -- uname -a
    make down{data}    # hibernates every guest; run it before a reboot
"""


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="local", description=__doc__)
    parser.add_argument("verb", choices=["up", "down", "env"])
    parser.add_argument("--build", default="build/release")
    parser.add_argument("--data", default=os.environ.get("COCOON_DATA") or DEFAULT_DATA)
    parser.add_argument("--image", default=os.environ.get("IMAGE", ""))
    parser.add_argument("--delete", default="")
    parser.add_argument("--parts", type=json.loads, help="set by the unprivileged half for the privileged one")
    return parser.parse_args()


def unprivileged(options: argparse.Namespace) -> None:
    data = Data(options.data)
    if options.verb == "env":
        return say(access.shell_variables(data))
    if options.delete not in ("", "0", "1"):
        raise Failure(f"DELETE_DATA={options.delete}: use 1 to delete all guests and snapshots")
    parts = {}
    if options.verb == "up":
        if data.root.is_relative_to(REPO):
            raise Failure(f"COCOON_DATA={data.root}: cleaning the checkout would delete the guests; use a directory outside it")
        pool.check_image_name(options.image)
        parts = build.missing_parts(data, options.build, options.image)
    words = [*build.as_root(), os.path.realpath(sys.executable), "-B", "-m", "local", options.verb, f"--data={data.root}",
             f"--image={options.image}", f"--delete={options.delete}", f"--parts={json.dumps(parts)}"]
    os.chdir(REPO / "packaging")  # sudo drops PYTHONPATH
    os.execvp(words[0], words)


def privileged(options: argparse.Namespace) -> None:
    os.umask(0o022)
    os.environ["PATH"] = SYSTEM_PATH
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    RUN.mkdir(0o700, exist_ok=True)
    with open(RUN / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say("Waiting for another make up or make down")
            fcntl.flock(lock, fcntl.LOCK_EX)
        data = Data(options.data)
        if options.verb == "up":
            lifecycle.up(data, int(os.environ.get("SUDO_UID", "0")), options.parts, options.image)
            say(USAGE.format(data="" if str(data.root) == DEFAULT_DATA else f" COCOON_DATA={data.root}"))
        elif not data.exists:
            say(f"{data.root} has no installation. If yours is elsewhere, set COCOON_DATA.")
        elif options.delete == "1":
            lifecycle.delete(data)
        else:
            lifecycle.down(data)


def main() -> None:
    options = parse()
    try:
        (unprivileged if options.parts is None else privileged)(options)
    except (Failure, OSError) as failure:
        sys.exit(f"make {options.verb}: {failure}")
    except KeyboardInterrupt:
        print(f"\nmake {options.verb}: interrupted; run make up or make down to finish", file=sys.stderr)
        sys.exit(130)


if __name__ == "__main__":
    main()
