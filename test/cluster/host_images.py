"""Small stand-ins for the files of the host image, and what cocoon-host has made of them. A version is one digit."""
import contextlib
import ctypes
import fcntl
import functools
import hashlib
import pathlib
import shutil
import struct
import subprocess
import tempfile

QEMU = "usr/bin/qemu-system-x86_64"


@functools.cache
def static_program():
    """It succeeds if it has an argument, and otherwise runs until its input ends."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["gcc", "-static", "-s", "-xc", "-o", f"{folder}/program", "-"], check=True, text=True,
                       input="#include <unistd.h>\nint main(int count, char **words) { return count == 1 && read(0, *words, 1); }")
        return pathlib.Path(folder, "program").read_bytes()


def stand_in_image(folder, version, runtimes=("cli", "qemu")):
    image = folder / f"image-{version}"
    for runtime, part, program, identity in (
            ("cli", "tools", "bin/cocoon", f"cli {version}"), ("cli", "hypervisor", "cloud-hypervisor", version),
            ("qemu", "qemu-tools", "bin/cocoon", f"qemu {version}"), ("qemu", "qemu", QEMU, version * 64 + "\n")):
        if runtime in runtimes:
            (path := image / part / program).parent.mkdir(parents=True)
            path.write_bytes(static_program())
            path.chmod(0o755)
            (image / part / "id").write_text(identity)
    return image


def bundles(host):
    """The entries of the host's folder of bundles, with versions for digests."""
    return sorted(path.name[0] if len(path.name) == 64 else path.name for path in host.glob("qemu/*"))


@contextlib.contextmanager
def in_use(host, *versions):
    """Locks bundles as cocoon-qemu does."""
    with contextlib.ExitStack() as stack:
        for version in versions:
            fcntl.flock(stack.enter_context(open(host / "qemu" / (version * 64) / "id")), fcntl.LOCK_SH)
        yield


def files_of(root):
    return {str(path.relative_to(root)): hashlib.md5(path.read_bytes()).hexdigest() for path in root.rglob("*") if path.is_file()}


def killed_at(calls, number):
    return [shutil.which("strace"), "-o/dev/null", f"-etrace={calls}", f"-einject={calls}:signal=KILL:when={number}"]


def refusing(call, error):
    """A preexec_fn for root, which installs a seccomp filter that fails the call with the errno."""
    number, pr_set_seccomp, mode_filter = {"mount": 165, "mount_setattr": 442}[call], 22, 2
    load_call, if_equal, give, fail, allow = 0x20, 0x15, 0x06, 0x50000, 0x7FFF0000
    rules = [(load_call, 0, 0, 0), (if_equal, 0, 1, number), (give, 0, 0, fail | error), (give, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))

    def install():
        if ctypes.CDLL(None).prctl(pr_set_seccomp, ctypes.c_ulong(mode_filter), struct.pack("HP", len(rules), ctypes.addressof(code))):
            raise OSError("install a seccomp filter")
    return install
