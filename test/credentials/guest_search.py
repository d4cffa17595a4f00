"""Finds marked values in the memory and on the disk of a real guest."""
import contextlib
import os
import pathlib
import re

from cases import PATIENCE
from key_search import CHUNK, Search


def memory_of(pid):
    """All of QEMU's, which includes the guest's free pages."""
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for first, end in re.findall(r"^(\w+)-(\w+) rw", pathlib.Path(f"/proc/{pid}/maps").read_text(), re.M):
            for at in range(int(first, 16), int(end, 16), CHUNK):
                with contextlib.suppress(OSError):  # unmapped meanwhile
                    memory.seek(at)
                    yield memory.read(min(CHUNK, int(end, 16) - at))


def mebibytes_with_data(path):
    found, end = set(), 0
    with open(path, "rb", buffering=0) as file, contextlib.suppress(OSError):  # ENXIO after the last
        while True:
            begin = file.seek(end, os.SEEK_DATA)
            end = file.seek(begin, os.SEEK_HOLE)
            found.update(range(begin >> 20, ((end - 1) >> 20) + 1))
    return found


def places(case, box, **marks):
    """Where each is found. Root in the guest reads each part of the disk for which a raw file has data, since a base
    also has what its overlay hides. The overlay is searched on the host."""
    search, (_, vm) = Search(**marks), case.vm_of(case.pods()[box.pod_name])
    search.scan("memory", "", (chunk for chunk in memory_of(vm["pid"]) if chunk != bytes(len(chunk))))
    disks = [path for path in pathlib.Path(f"/proc/{vm['pid']}/fd").iterdir() if path.is_file() and path.stat().st_size >= 10 << 30]
    parts = " ".join(map(str, sorted(set().union(*map(mebibytes_with_data, disks)))))
    script = f"disk=/dev/$(basename /sys/fs/ext4/vd*); for at in {parts}; do dd if=$disk bs=1M skip=$at count=1 2>/dev/null; done"
    search.scan("disk", "", [box.shell(script, user=0, check=True, timeout=5 * PATIENCE, limit=1 << 28).stdout])
    search.scan_files("disk", [path for path in pathlib.Path(f"/proc/{vm['pid']}/fd").iterdir() if "qcow2" in path.readlink().name])
    return {name: sorted(found) for name, found in search.places.items()}
