"""What differs in the Debian 13 root that other systems use. hack/root/enter says what that root sees of the machine."""
import os
import pathlib

from .commands import REPO, RUN, Failure
from .data import Data, read, write

HOME = "/var/lib/cocoon-root"
INSTALLATIONS = pathlib.Path("/etc/cocoon-root")  # hack/root/remove keeps the root while one of them exists


def is_inside() -> bool:
    """Whether this runs in the Debian 13 root. A test's machine inside the root hides this path, and counts as
    outside."""
    return os.path.exists("/usr/local/sbin/outside")


def check(data: Data) -> None:
    if data.exists and data.state.in_root != is_inside():
        raise Failure(f"{data.root} was created {'in' if data.state.in_root else 'outside'} the Debian 13 root; "
                      "run make up and make down directly in a shell of this machine")
    nearest = next(folder for folder in (data.root, *data.root.parents) if folder.exists())
    own = pathlib.Path(f"/unshared{nearest}")
    if is_inside() and own.exists() and own.samefile(nearest):
        raise Failure(f"COCOON_DATA={data.root} would be part of the Debian 13 root; choose another directory, "
                      "and run make up directly in a shell of this machine")


def register(data: Data) -> None:
    """Call it before the data is created, so that the first state that is saved has in_root."""
    check(data)
    data.state.in_root = is_inside()
    if is_inside() and str(data.root) not in read(INSTALLATIONS).split():
        write(INSTALLATIONS, f"{read(INSTALLATIONS)}{data.root}\n", 0o644)


def way_back() -> list[str]:
    """Returns the prefix with which systemd-run, which runs outside the root, starts a command in our caller's mount
    namespace."""
    return ["nsenter", f"--target={os.getppid()}", "--mount"] if is_inside() else []


def way_in(data: Data) -> list[str]:
    """Returns the prefix with which systemd starts a command in the root. It uses a copy of hack/root/enter, since the
    checkout may have changed or gone by then."""
    if not is_inside():
        return []
    write(RUN / "enter", (REPO / "hack/root/enter").read_text())
    return ["/bin/bash", str(RUN / "enter"), f"--share={data.root}", "--"]
