"""The memory that a mapped guest of 512 MiB owns, from its QEMU's /proc/PID/smaps."""
import collections
import re

RAM_BYTES = 512 << 20
# This command writes 64 MiB that are not zero into the guest's memory.
ALLOCATE = "head -c 67108864 /dev/zero | tr '\\0' x > /dev/shm/large"
# This command leaves little data in each of those huge pages: it zeroes 15 of every 16 pages.
THIN_OUT = "cd /dev/shm; (head -c 4096 large; head -c 61440 /dev/zero) > part; cat $(yes part | head -n 1024) 1<> large"
Owned = collections.namedtuple("Owned", "mib huge_mib")


def owned(smaps: str) -> Owned:
    mappings = re.findall(r"^(\w+)-\w+ \S+ (\w+) ([^\n]*).*?^Anonymous: +(\d+).*?^AnonHugePages: +(\d+)", smaps, re.MULTILINE | re.DOTALL)
    ram = next(int(begin, 16) - int(offset, 16) for begin, offset, name, _, _ in mappings if "/memory-ranges" in name)
    inside = [mapping for mapping in mappings if 0 <= int(mapping[0], 16) - ram < RAM_BYTES]
    return Owned(*(round(sum(int(mapping[field]) for mapping in inside) / 1024, 1) for field in (3, 4)))
