"""Follows a page of the manual as its reader does: in a new shell, block by block."""
import documented

from cluster import Mismatch

SEPARATOR = "=== end of block"
# Keeps the reader's images and temporary files out of this machine's own folders.
SCRATCH = """export TMPDIR={folder}/reader CONTAINERS_STORAGE_CONF={folder}/reader/storage.conf
mkdir -p "$TMPDIR"
printf '[storage]\\ndriver = "vfs"\\ngraphroot = "%s/images"\\nrunroot = "/run/images"\\n' "$TMPDIR" > "$CONTAINERS_STORAGE_CONF"
"""


def follow(m, page):
    blocks = documented.blocks(page)
    runnable = [block for block in blocks if not block.exemption]
    script = "".join(f"{block.script()}echo '{SEPARATOR}'\n" for block in runnable)
    outputs = m.shell(SCRATCH.format(folder=m.folder) + "set -o pipefail\n" + script).split(SEPARATOR)[:-1]
    for block, output in zip(runnable, outputs, strict=True):
        printed = iter(output.splitlines())
        if not all(line in printed for line in block.output.splitlines()):
            raise Mismatch(f"{block.place}: expected the lines\n{block.output}in:\n{output}")
    print(f"     {page}: {len(runnable)} of {len(blocks)} blocks ran", flush=True)
    for block in blocks:
        if block.exemption:
            print(f"       {block.place}: {block.exemption}")
