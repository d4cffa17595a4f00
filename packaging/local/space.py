"""A file that holds disk space for the servers.

The node agent keeps guests from filling the disk, but snapshots and other programs still can. The file then shrinks,
so that etcd runs and the user can delete something.

The file `private/reserve` holds 256 MiB, which `make up` and `make down` hand to the servers when less than 160 MiB are
free."""
import contextlib
import os

from .commands import Failure
from .data import Data

MIB = 1 << 20
RESERVE = 256 * MIB
WORKING = 160 * MIB  # the file never takes the free space below this
TO_START, TO_RUN = 96 * MIB, 24 * MIB  # etcd allocates 64 MB at each start


def _free(data: Data) -> int:
    """With the blocks that only root may use."""
    status = os.statvfs(data.root)
    return status.f_bfree * status.f_frsize


def adjust_reserve(data: Data, limit: int = RESERVE) -> None:
    """Never fails, since saving the guests must not depend on it."""
    with contextlib.suppress(OSError), open(data.private / "reserve", "ab") as file:
        held = file.tell()
        wanted = max(0, min(limit, held + _free(data) - WORKING))
        if wanted > held:
            os.posix_fallocate(file.fileno(), held, wanted - held)
        elif wanted < held:
            file.truncate(wanted)
            os.fsync(file.fileno())


def describe(data: Data) -> str:
    return f"the disk of {data.root} has {_free(data) // MIB} MiB free"


def require(data: Data, is_etcd_running: bool, program_bytes: int = 0) -> None:
    """program_bytes: the size of new programs. They replace old ones, whose space is free before etcd starts."""
    if _free(data) < max(TO_RUN + program_bytes, 0 if is_etcd_running else TO_START):
        raise Failure(f"{describe(data)}, and the servers' reserve is used up; free {WORKING // MIB} MiB outside that "
                      "directory, and try again. The guests are kept")
