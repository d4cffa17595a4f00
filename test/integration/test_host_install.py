#!/usr/bin/env python3
"""`cocoon-host install` with both runtimes: which one a host gets, and which bundles of QEMU it keeps, also after a kill at each
step. Most images are small stand-ins, and no cluster is needed. Words on the command line choose cases."""
import contextlib
import errno
import fcntl
import itertools
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import qemu_bundles  # noqa: E402
from case_runner import Results, Skipped, choose  # noqa: E402
from cases import expect_in  # noqa: E402
from cluster import REPO, enter_namespace  # noqa: E402
from host_images import QEMU, bundles, files_of, in_use, killed_at, refusing, stand_in_image  # noqa: E402
from scenario import expect  # noqa: E402

PROGRAM = REPO / "build" / (os.environ.get("VARIANT") or "release") / "cocoon-host"
OLD_PROGRAMS = "cni/cocoon-host.old-programs"
# glibc turns a renameat2 without flags into renameat.
CHANGES = ("mkdir", "sendfile", "fsync", "rename", "renameat", "renameat2", "symlink", "unlink", "rmdir")


def new_host(folder):
    (folder / "host/cni").mkdir(parents=True)
    (folder / "host/cni/cocoon-guests.conflist").touch()
    return folder / "host"


def command(host, image, runtime="qemu"):
    return [PROGRAM, "install", f"--directory={host}", f"--source={image}", "--host-root=/", *[f"--runtime={runtime}"] * bool(runtime)]


def install(host, image, runtime="qemu", status=0):
    done = subprocess.run(command(host, image, runtime), capture_output=True, text=True, timeout=200)
    expect(f"exit status ({done.stderr})", done.returncode, status)
    return done.stdout + done.stderr


def tools(host):
    return (host / "tools/id").read_text()


def after_each_kill(host, image):
    """Yields copies of the host on which the installation was killed, at each call that changes a file. Bundle 1 is in use."""
    copy, count = host.with_name("copy"), 0
    for call in CHANGES:
        for number in itertools.count(1):
            shutil.rmtree(copy, ignore_errors=True)
            shutil.copytree(host, copy, symlinks=True)
            with in_use(copy, *{"1"}.intersection(bundles(copy))):
                done = subprocess.run([*killed_at(call, number), *command(copy, image)], capture_output=True, timeout=200)
                if done.returncode != -9:
                    expect("the status of the run that was not killed", done.returncode, 0)
                    break
                count += 1
                yield copy
    expect(f"there were many kills ({count})", count > 20, True)


def a_host_keeps_its_runtime(folder):
    first, second = stand_in_image(folder, "1"), stand_in_image(folder, "2")
    for given, own, other in (("", "cli", "qemu"), ("qemu", "qemu", "cli")):
        host, without = new_host(folder / own), stand_in_image(folder / own, "3", [other])
        expect_in("the refusal", f"HOST_RUNTIME={own}", install(host, without, given, status=1))
        expect("a new host after that", os.listdir(host), ["cni"])
        install(host, first, given)
        before = files_of(host)
        expect_in("the log", f"the image lacks the runtime {own}", install(host, without, other))
        (host / OLD_PROGRAMS).unlink()
        expect("a prepared host is unchanged", files_of(host) == before, True)
        expect_in("the log", "keeps its runtime", install(host, second, other))
        expect("its programs", (tools(host), bundles(host)), (f"{own} 2", ["2", "current"] if own == "qemu" else []))


def bad_input(folder):
    host, broken = new_host(folder), stand_in_image(folder, "2")
    expect_in("the refusal", "must be cli or qemu", install(host, broken, "kvm", status=1))
    (broken / "qemu" / QEMU).chmod(0o644)
    expect_in("the refusal on a new host", "QEMU does not run on this host", install(host, broken, status=1))
    install(host, stand_in_image(folder, "1"))
    (host / "runtime").write_text("")
    expect_in("the refusal", f"{host}/runtime", install(host, broken, status=1))


def a_failed_upgrade_lets_the_agent_start(folder):
    host, broken = new_host(folder), stand_in_image(folder, "2")
    install(host, stand_in_image(folder, "1"))
    (broken / "qemu" / QEMU).chmod(0o644)
    expect_in("the log", "QEMU does not run on this host", install(host, broken))
    (broken / "qemu/id").write_text("../tools\n")
    expect_in("the log", "is not a digest", install(host, broken))
    expect("the current bundle, and the mark", (os.readlink(host / "qemu/current"), (host / OLD_PROGRAMS).exists()), ("1" * 64, True))
    install(host, stand_in_image(folder, "3"))
    expect("after a good upgrade", (bundles(host), (host / OLD_PROGRAMS).exists()), (["3", "current"], False))


@contextlib.contextmanager
def root_of_another_mount_namespace():
    """Yields /proc/PID/root of a process in another mount namespace, which is how the installer's container sees its
    host."""
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", "echo; read -r line"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as init:
        init.stdout.readline()
        yield f"/proc/{init.pid}/root"


def an_unfit_host_says_why(folder):
    """With the real cocoon-qemu and bundle. The last host has a kernel that ignores the request for a locked port."""
    if not os.access("/dev/net/tun", os.W_OK):
        raise Skipped("needs /dev/net/tun")
    host, image = new_host(folder), stand_in_image(folder, "1", ["qemu"])
    shutil.copy(PROGRAM.with_name("cocoon-qemu"), image / "qemu-tools/bin/cocoon")
    shutil.rmtree(image / "qemu")
    shutil.copytree(qemu_bundles.debian(), image / "qemu")
    (folder / "old").mkdir()
    (folder / "old/bridge").write_text('#!/bin/sh\nPATH=${PATH##*/old:} exec bridge $(echo "$@" | sed "s/ locked on//")\n')
    (folder / "old/bridge").chmod(0o755)
    faults = [({"preexec_fn": refusing("mount", errno.EACCES)}, "mount a root: Permission denied; a policy of this host"),
              ({"preexec_fn": refusing("mount_setattr", errno.ENOSYS)}, "Function not implemented; use Linux 5.18"),
              ({"env": {**os.environ, "PATH": f"{folder}/old:{os.environ['PATH']}"}}, "cannot be locked")]
    with root_of_another_mount_namespace() as root:
        def run(**options):
            done = subprocess.run([*command(host, image), f"--host-root={root}"], capture_output=True, text=True, timeout=200, **options)
            return (done.returncode, (host / "runtime").exists(), (host / OLD_PROGRAMS).exists()), done.stdout + done.stderr
        for options, cause in faults:
            state, output = run(**options)
            expect_in("the refusal", cause, output)
            expect("a new host is not prepared", state, (1, False, False))
        links = subprocess.check_output(["ip", "-brief", "link"])
        state, output = run()
        expect(f"a fit host ({output})", (state, "this host lacks" in output), ((0, True, False), False))
        expect("its devices", subprocess.check_output(["ip", "-brief", "link"]), links)
        for options, cause in faults:
            state, output = run(**options)
            expect_in("the warning", cause, output)
            expect("a prepared host still gets its agent", state, (0, True, False))


def bundles_stay_while_used(folder):
    host, images = new_host(folder), [stand_in_image(folder, digit) for digit in "1234"]
    install(host, images[0])
    with in_use(host, "1"), open(host / "qemu/current" / QEMU) as running:
        for image in images[1:]:
            install(host, image)
        expect("after three upgrades", bundles(host), ["1", "4", "current"])
        install(host, images[0])
        expect("after a rollback", (bundles(host), os.fstat(running.fileno()).st_nlink), (["1", "current"], 1))
    install(host, images[3])
    expect("once it is unused", bundles(host), ["4", "current"])


def installations_take_turns(folder):
    host = new_host(folder)
    install(host, stand_in_image(folder, "1"))
    fcntl.flock(lock := os.open(host / "qemu", os.O_RDONLY), fcntl.LOCK_EX)
    done = subprocess.run([*killed_at("flock", 2), *command(host, stand_in_image(folder, "2"))], capture_output=True, timeout=200)
    os.close(lock)
    expect("at its second attempt to lock", (done.returncode, bundles(host)), (-9, ["1", "current"]))


def killed_first_installation(folder):
    image, seen = stand_in_image(folder, "2"), set()
    for host in after_each_kill(new_host(folder), image):
        other = shutil.copytree(host, host / "other", symlinks=True)
        wanted = "qemu 2" if (host / "runtime").exists() else "cli 2"
        for runtime in ("cli", "qemu"):
            install(other, image, runtime)
            expect("the runtime of the first complete installation", tools(other), wanted)
        seen.add(wanted)
        install(host, image)
        expect("the repetition", (tools(host), files_of(host / "qemu/current")), ("qemu 2", files_of(image / "qemu")))
    expect("kills before and after the host was prepared", len(seen), 2)


def killed_upgrade(folder):
    first, images = new_host(folder), {digit: stand_in_image(folder, digit) for digit in "123"}
    install(first, images["1"])
    with in_use(first, "1"):
        install(first, images["2"])
    for host in after_each_kill(first, images["3"]):
        for digit in {"1", os.readlink(host / "qemu/current")[0], *bundles(host)} & images.keys():
            expect(f"bundle {digit}", files_of(host / "qemu" / (digit * 64)), files_of(images[digit] / "qemu"))
        expect("the tools", files_of(host / "tools"), files_of(images[tools(host)[-1]] / "qemu-tools"))
        install(host, images["3"])
        expect("the repetition", (tools(host), bundles(host)), ("qemu 3", ["1", "3", "current"]))


def main():
    results = Results()
    for case in choose([a_host_keeps_its_runtime, bad_input, a_failed_upgrade_lets_the_agent_start, an_unfit_host_says_why,
                        bundles_stay_while_used, installations_take_turns, killed_first_installation, killed_upgrade]):
        with tempfile.TemporaryDirectory(prefix="cocoon-install-") as folder:
            os.environ["COCOON_ROOT_DIR"] = folder
            results.run(case, pathlib.Path(folder))
    return results.finish()


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main())
