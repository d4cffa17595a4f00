"""Parses C with clang."""
import atexit
import functools
import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Node = dict[str, Any]
LIBRARY = "libcocoon-common"
CLANG = ["clang-22", "-std=gnu23", "-D_GNU_SOURCE", '-DCC_VERSION=""', "-isystem", "/usr/include/uthash"]
# Only for speed: clang leaves precompiled declarations out of its dump, and they would be most of it.
SYSTEM_HEADERS = """arpa/inet.h curl/curl.h dirent.h errno.h fcntl.h inttypes.h jansson.h netdb.h openssl/ssl.h pthread.h
    signal.h stdatomic.h stdio.h stdlib.h string.h sys/stat.h sys/wait.h time.h unistd.h""".split()


class CompileError(Exception):
    """Has the compiler's messages."""


@functools.cache
def precompiled() -> tuple[str, str]:
    """The flags that include the system's headers."""
    directory = tempfile.mkdtemp(prefix="cocoon-headers-")
    atexit.register(shutil.rmtree, directory)
    header = Path(directory, "system.h")
    header.write_text("".join(f"#include <{name}>\n" for name in SYSTEM_HEADERS))
    subprocess.run([*CLANG, "-x", "c-header", header, "-o", f"{header}.pch"], check=True)
    return "-include-pch", f"{header}.pch"


def run(tree: Path, source: str, *flags: str) -> str:
    done = subprocess.run([*CLANG, f"-I{LIBRARY}", *flags, "-x", "c", "-"], cwd=tree, input=source.encode(),
                          capture_output=True)
    if done.returncode:
        raise CompileError(done.stderr.decode())
    return done.stdout.decode()


def declarations(tree: Path, source: str, *flags: str) -> Iterator[tuple[str, Node]]:
    """The top-level declarations, each with its file. That of `source` itself is <stdin>."""
    file = ""

    def with_file(node: Node) -> Node:
        """The dump names a location's file only where it differs from that of the previous location."""
        nonlocal file
        if "offset" in node:
            file = node.setdefault("file", file)
        return node
    dump = run(tree, source, *flags, *precompiled(), "-fsyntax-only", "-Xclang", "-ast-dump=json")
    for node in json.loads(dump, object_hook=with_file)["inner"]:
        if node.get("loc") and not node.get("isImplicit"):
            yield node["loc"].get("expansionLoc", node["loc"])["file"], node


def children(node: Node) -> list[Node]:
    """The dump puts the elements of a partly initialized array under another key."""
    return [*node.get("inner", []), *node.get("array_filler", [])]


def find(node: Node, *kinds: str) -> Iterator[Node]:
    """At any depth, in source order."""
    if node.get("kind") in kinds:
        yield node
    for child in children(node):
        yield from find(child, *kinds)
