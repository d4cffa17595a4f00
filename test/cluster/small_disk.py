"""A small file system that a test may fill."""
import contextlib
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

MIB = 1 << 20


@contextlib.contextmanager
def small_disk(directory: pathlib.Path, size_mib: int, *mount_options: str, btrfs: bool = False) -> Iterator[pathlib.Path]:
    """An ext4 without blocks reserved for root, or a btrfs, in a sparse file. Needs root."""
    image = directory.with_suffix(".image")
    directory.mkdir(exist_ok=True)
    with open(image, "wb") as file:
        file.truncate(size_mib * MIB)
    program, options = (["mkfs.btrfs"], ["loop"]) if btrfs else (["mkfs.ext4", "-m0"], ["loop", "noinit_itable"])
    subprocess.run([*program, "-q", image], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", ",".join([*options, *mount_options]), image, directory], check=True)
    try:
        image.unlink()
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def leave_free(directory: pathlib.Path, free_mib: int) -> None:
    """Resizes the file `filler`."""
    with open(directory / "filler", "ab") as filler:
        size, surplus = filler.tell(), shutil.disk_usage(directory).free - free_mib * MIB
        if surplus <= 0:
            filler.truncate(size + surplus)
            return
        with contextlib.suppress(OSError):  # the file's own metadata may take the last block
            os.posix_fallocate(filler.fileno(), size, surplus)
