"""Container images without a kernel. Each function takes a new folder and returns an OCI layout (oci_layout.py)."""
import functools
import os
import pathlib
import re
import shutil
import subprocess
import tarfile
import tempfile

from cluster import REPO
from oci_layout import NET_RAW, File, entry, hard_link, symlink, tar_of, write_layout

WITNESS = "/witness"


@functools.cache
def witness():
    """The program test/witness/witness.c."""
    with tempfile.TemporaryDirectory() as folder:
        program = pathlib.Path(folder, "witness")
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", program, REPO / "test/witness/witness.c", "-lz"], check=True)
        return program.read_bytes()


def parse_files(listing):
    """{path: File} from the output of `witness files`."""
    return {os.fsdecode(bytes.fromhex(path)): File(*map(int, words[:7]), {
        name: bytes.fromhex(value) for name, value in (word.split("=") for word in words[7:])})
        for path, *words in map(str.split, listing.splitlines())}


def witness_entry():
    return entry(WITNESS[1:], witness(), mode=0o755)


def busybox_entries():
    """Hard links, as in the official image. With its libraries, unless this machine's busybox is static."""
    program = shutil.which("busybox")
    libraries = re.findall(r"/\S+", subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout)
    applets = set(subprocess.check_output([program, "--list"], text=True).split()) - {"busybox"}
    return [entry("bin/"), entry("tmp/", mode=0o1777), entry("bin/busybox", pathlib.Path(program).read_bytes(), mode=0o755),
            *(hard_link(f"bin/{name}", "bin/busybox", mode=0o755) for name in sorted(applets)),
            *(entry(path[1:], pathlib.Path(path).read_bytes(), mode=0o755) for path in libraries)]


def debian(_folder=None):
    return pathlib.Path(subprocess.check_output([REPO / "hack/default-image"], text=True).strip())


def busybox(folder):
    return write_layout(folder, [tar_of(busybox_entries())], {"Cmd": ["sh"]})


def redis_packages():
    """Their folder. The first call needs the machine's network, and so must precede enter_namespace()."""
    folder = REPO / "build/redis-packages"
    if not folder.exists():
        draft = tempfile.mkdtemp(dir=folder.parent)
        subprocess.run(["apt-get", "-qq", "download", "redis-tools", "libatomic1", "libjemalloc2", "liblzf1"], cwd=draft, check=True)
        os.rename(draft, folder)
    return folder


def redis(folder):
    """Debian's Redis without a configuration file, as in the official image."""
    with tempfile.TemporaryDirectory() as packages:
        for package in redis_packages().iterdir():
            subprocess.run(["dpkg-deb", "-x", package, packages], check=True)
        programs = {"redis-server": f"{packages}/usr/bin/redis-check-rdb", "redis-cli": f"{packages}/usr/bin/redis-cli"}
        unpacked = next(pathlib.Path(packages).glob("usr/lib/*-linux-gnu"))
        listing = subprocess.check_output(["ldd", *programs.values()], env=os.environ | {"LD_LIBRARY_PATH": str(unpacked)}, text=True)
        files = {f"bin/{name}": path for name, path in programs.items()}
        files |= {path[1:] if "/ld-" in path else f"lib/{os.path.basename(path)}": path for path in re.findall(r"(/\S+) \(0x", listing)}
        layer = tar_of([entry("data/"), *(entry(name, pathlib.Path(path).read_bytes(), mode=0o755) for name, path in files.items())])
    return write_layout(folder, [tar_of(busybox_entries()), layer], {"Cmd": ["redis-server"], "WorkingDir": "/data"})


def static_binary(folder):
    return write_layout(folder, [tar_of([witness_entry(), symlink("init", WITNESS)])], {"Cmd": [WITNESS, "serve"]})


def server(folder):
    accounts = [entry("etc/"), entry("etc/passwd", b"root:x:0:0::/root:\nweb:x:1234:4321::/srv:\n"),
                entry("etc/group", b"root:x:0:\nweb:x:4321:\n"), entry("srv/", uid=1234, gid=4321, mode=0o700)]
    return write_layout(folder, [tar_of(accounts), tar_of([witness_entry()])],
                        {"Entrypoint": [WITNESS, "serve"], "Cmd": ["two words", ""], "User": "web", "WorkingDir": "/srv",
                         "Env": ["GREETING=from the image", "KEY=default"]})


def sixty_layers(folder):
    def changes(n):
        content = f"layer {n}\n".encode()
        return [entry(f"data/{n}", content, uid=n, gid=2 * n, mode=0o600 + n, mtime=1600000000 + n),
                hard_link(f"data/link-{n}", f"data/{n - 1}"), entry(f"data/.wh.{n - 1 if n % 3 else 'absent'}"),
                entry(f"cache/{n}/"), entry(f"cache/{n}/file", content), *([] if n % 7 else [entry("cache/.wh..wh..opq")]),
                entry(f"via-link/{n}", content), [entry("shape"), symlink("shape", "data"), entry("shape/")][n % 3]]
    base = [*busybox_entries(), witness_entry(), entry("data/", xattrs={"user.note": b"\0\xff"}, mode=0o2775, gid=50), entry("data/0"),
            entry("cache/"), entry("opt/"), symlink("via-link", "/opt"), entry("secret/"), entry("secret/key", b"deleted later"),
            entry("opt/ping", b"x", {"security.capability": NET_RAW}, mode=0o755), entry("opt/setuid", mode=0o4711, uid=3000000),
            entry("opt/fifo", type=tarfile.FIFOTYPE), entry("opt/null", type=tarfile.CHRTYPE, devmajor=1, devminor=3),
            entry("opt/" + "e\u0301\udcff" * 60), symlink("boot", "opt"), entry(".cocoon/cocoon-guest", b"not ours", mode=0o755)]
    return write_layout(folder, map(tar_of, [base, *map(changes, range(1, 59)), [entry(".wh.secret"), entry("bin/.wh.vi")]]))
