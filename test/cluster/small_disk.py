"""A small file system that a test may fill."""
import contextlib
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

MIB = 1 << 20
# The flags of mkfs, and the options of the mount.
FILE_SYSTEMS: dict[str, tuple[list[str], list[str]]] = {"ext4": (["-m0"], ["noinit_itable"]), "btrfs": ([], []), "xfs": ([], [])}


@contextlib.contextmanager
def small_disk(directory: pathlib.Path, size_mib: int, *mount_options: str, file_system: str = "ext4") -> Iterator[pathlib.Path]:
    """An ext4 without blocks reserved for root, or another of FILE_SYSTEMS, in a sparse file. Needs root."""
    image = directory.with_suffix(".image")
    directory.mkdir(exist_ok=True)
    with open(image, "wb") as file:
        file.truncate(size_mib * MIB)
    flags, options = FILE_SYSTEMS[file_system]
    subprocess.run([f"mkfs.{file_system}", *flags, "-q", image], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", ",".join(["loop", *options, *mount_options]), image, directory], check=True)
    try:
        image.unlink()
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def settle(directory: pathlib.Path) -> None:
    """btrfs reports the free space of its last commit. Going by that, the filler would take the same space twice."""
    if subprocess.check_output(["stat", "--file-system", "--format=%T", directory], text=True).strip() == "btrfs":
        subprocess.run(["sync", "--file-system", directory], check=True)


def leave_free(directory: pathlib.Path, free_mib: int) -> None:
    """Resizes the file `filler`."""
    settle(directory)
    with open(directory / "filler", "ab") as filler:
        size, surplus = filler.tell(), shutil.disk_usage(directory).free - free_mib * MIB
        if surplus <= 0:
            filler.truncate(size + surplus)
        else:
            with contextlib.suppress(OSError):  # the file's own metadata may take the last block
                os.posix_fallocate(filler.fileno(), size, surplus)
    settle(directory)
