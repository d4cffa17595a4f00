"""What a test does to the files of its own guests: a failing disk, an excess of allocated blocks, and an aged overlay."""
import contextlib
import ctypes
import os
import pathlib
import struct
import subprocess
from collections.abc import Iterator

CLUSTER, KEEP_SIZE = 4096, 1
CLUSTERS_PER_BLOCK = CLUSTER // 2  # of 16-bit refcounts
REFCOUNT_TABLE_FIELDS = 48  # their offset in the header


def top_in(directory: pathlib.Path) -> pathlib.Path:
    """The file that a VM's guest writes."""
    return directory / ("cow.raw" if (directory / "cow.raw").exists() else "cow.qcow2")


@contextlib.contextmanager
def failing_writes(path: pathlib.Path) -> Iterator[None]:
    """ext4 refuses writes to an immutable file with EPERM, also through descriptors that are open already."""
    subprocess.run(["chattr", "+i", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["chattr", "-i", path], check=True)


@contextlib.contextmanager
def excess(path: pathlib.Path, count: int) -> Iterator[None]:
    """Allocates that many bytes beyond the end of a paused or idle guest's file, without writing them."""
    with open(path, "r+b") as file:
        if ctypes.CDLL(None, use_errno=True).fallocate(file.fileno(), KEEP_SIZE, ctypes.c_long(1 << 40), ctypes.c_long(count)):
            raise OSError(ctypes.get_errno(), "fallocate")
        try:
            yield
        finally:
            file.truncate(os.fstat(file.fileno()).st_size)


def age(overlay: pathlib.Path, length: int) -> None:
    """Marks all clusters below that length as used, so that QEMU appends there, as it does if all gaps are too small."""
    blocks = length // (CLUSTERS_PER_BLOCK * CLUSTER)
    table_clusters = blocks * 8 // CLUSTER + 2
    with open(overlay, "r+b") as file:
        table = -(-file.seek(0, os.SEEK_END) // CLUSTER) * CLUSTER
        first = table + table_clusters * CLUSTER
        file.seek(table)
        file.write(b"".join(struct.pack(">Q", first + number * CLUSTER) for number in range(blocks)))
        file.seek(first)
        file.write(b"\0\1" * CLUSTERS_PER_BLOCK * blocks)
        file.truncate(blocks * CLUSTERS_PER_BLOCK * CLUSTER)
        file.seek(REFCOUNT_TABLE_FIELDS)
        file.write(struct.pack(">QI", table, table_clusters))


def is_frozen(pid: int) -> bool:
    return {task.read_text().rpartition(")")[2].split()[0] for task in pathlib.Path(f"/proc/{pid}/task").glob("*/stat")} == {"T"}
