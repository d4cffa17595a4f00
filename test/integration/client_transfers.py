"""Transfers against what `cp` does, and the end of a terminal's input. Each part takes a user and a sandbox.
client_features.py runs PARTS on a process guest. test/vm/guest_changes.py runs those that need other users too."""
import errno
import os
import pathlib
import subprocess
import time

from client_cases import MIB, PATIENCE, expect, expect_in, raised
from client_tools import read_until
from cocoon_sandbox import Error, FileError

NOBODY, MS_BIND = 65534, 4096


def local(user, name, /, **files):
    """A new directory with these files, each given as (text, mode)."""
    (top := user.cluster.dir / "transfers" / name).mkdir(parents=True)
    for file, (text, mode) in files.items():
        (top / file).write_text(text)
        (top / file).chmod(mode)
    return top


def shell(box, script):
    return box.run(["sh", "-ec", script], check=True).text.strip()


def mount_file(box, source, target):
    """Creates both. The image has no `mount`."""
    for path in (source, target):
        box.write(path, "")
    shell(box, f"python3 -c \"import ctypes; exit(ctypes.CDLL(None).mount(b'{source}', b'{target}', None, {MS_BIND}, None))\"")


def uploaded_code_runs(user, box):
    """All versions have the same size and time, and follow each other within a second."""
    tops = [local(user, f"code{number}", **{"calc.py": (f"answer = {number}\n", 0o644)}) for number in range(2)]
    for top in tops:
        os.utime(top / "calc.py", (5, 5))
        box.upload(top, "/project")
        expect("the answer", shell(box, "cd /project; PYTHONDONTWRITEBYTECODE= python3 -c 'import calc; print(calc.answer)'"),
               top.name[-1])


def rewritten_code_gets_another_second(user, box):
    top = local(user, "seconds", **{"a.py": ("1", 0o644)})
    (top / "__pycache__").mkdir()
    box.upload(top, "/seconds")
    for name, write in {"write": lambda: box.write("/seconds/a.py", "2"), "upload": lambda: box.upload(top, "/seconds"),
                        "in place": lambda: box.write("/seconds/a.py", "3", in_place=True)}.items():
        before = shell(box, "touch /seconds/a.py; stat -c %Y /seconds/a.py")
        write()
        expect(f"a new second after {name}", shell(box, "stat -c %Y /seconds/a.py") != before, True)
    seconds = set()
    for _ in range(3):
        box.download("/seconds/a.py", top / "a.py")
        seconds.add(int((top / "a.py").stat().st_mtime))
    expect("different seconds after downloads", len(seconds), 3)


def downloads_have_the_present_time(user, box):
    shell(box, "echo old > /dated; touch -d @5 /dated")
    began, target = time.time(), local(user, "dated") / "file"
    box.download("/dated", target)
    expect("it is new", target.stat().st_mtime > began - 2, True)


def downloads_of_unknown_size(user, box):
    top = local(user, "unsized")
    box.download("/proc/meminfo", top / "meminfo")
    expect_in("a file without a size", "MemTotal", (top / "meminfo").read_text())
    box.download("/proc/sys/kernel/random", top / "random")
    expect("such a file in a directory", len((top / "random/uuid").read_text()), 37)


def uploads_of_unknown_size(user, box):
    for path in ("/proc/version", "/proc/sys/kernel/ostype", "/sys/devices/system/cpu/possible"):
        box.upload(path, "/unsized")
        expect(path, box.read("/unsized"), pathlib.Path(path).read_bytes())
    raised(Error, "reports no size", box.upload, "/dev/zero", "/unsized")
    os.mkfifo(pipe := local(user, "pipe") / "pipe")
    raised(ValueError, "is a pipe", box.upload, pipe, "/unsized")


def files_that_change(user, box):
    """The client's window holds the guest back, so the change comes while the file is being packed."""
    for name, change in (("grows", "echo more >> /changing"), ("shrinks", ": > /changing")):
        top = local(user, name)
        shell(box, f"truncate -s {64 * MIB} /changing")
        changer = box.start(["sh", "-c", "echo ready; until ls -l /proc/[0-9]*/fd 2>/dev/null | grep -q ' /changing$' && "
                             f"grep -qs '^pos:.[1-9][0-9]\\{{5\\}}' /proc/[0-9]*/fdinfo/*; do :; done; {change}"])
        read_until(changer, b"ready")
        try:
            box.download("/changing", top / "file")
            expect(f"a file that {name}", (top / "file").read_bytes().removesuffix(b"more\n") == bytes(64 * MIB), True)
        except FileError as error:
            expect("the failure", (name, "has shrunk" in str(error), list(top.iterdir())), ("shrinks", True, []))
        changer.kill()
    box.remove("/changing")


def existing_files_keep_their_mode(user, box):
    top = local(user, "modes", secret=("new", 0o644), shared=("new", 0o600), script=("new", 0o755))
    script = "mkdir -p {0}; cd {0}; touch secret shared script; chmod 600 secret; chmod 644 shared; chmod 640 script"
    shell(box, script.format("/modes"))
    box.upload(top, "/modes")
    box.upload(top / "secret", "/modes/")
    expect("in the guest", shell(box, "cd /modes; stat -c %a secret shared script").split(), ["600", "644", "750"])
    shell(box, "chmod 644 /modes/secret")
    subprocess.run(["sh", "-ec", script.format(".") + "; chmod u+s shared"], cwd=top, check=True)
    box.download("/modes", top)
    expect("here", [(top / name).stat().st_mode & 0o7777 for name in ("secret", "shared", "script")], [0o600, 0o644, 0o750])


def directory_over_a_file(user, box):
    (top := local(user, "empty")).joinpath("name").mkdir()
    box.write("/taken-by-file/name", "kept")
    raised(NotADirectoryError, "name", box.upload, top, "/taken-by-file")
    raised(NotADirectoryError, "name", box.upload, top, "/taken-by-file/name")
    expect("the file", box.read("/taken-by-file/name"), b"kept")


def uploads_follow_links(user, box):
    top = local(user, "links", name=("new", 0o644))
    shell(box, "mkdir -p /links/directory/name; cd /links; echo old > real; ln -s real name; ln -s absent dangling")
    box.upload(top / "name", "/links/name")
    expect("the link and its target", shell(box, "readlink /links/name; cat /links/real").split(), ["real", "new"])
    box.write("/links/real", "kept ")
    box.upload(top, "/links")
    expect("after a directory", shell(box, "cd /links; test ! -L name && cat real name").split(), ["kept", "new"])
    raised(FileNotFoundError, "symbolic link", box.upload, top / "name", "/links/dangling")
    raised(IsADirectoryError, "name", box.upload, top, "/links/directory")
    (top / "name").unlink()
    (top / "name").symlink_to("elsewhere")
    raised(IsADirectoryError, "name", box.upload, top, "/links/directory")


def terminal_input_ends(_, box):
    for typed, command, end in (("abc", "wc -c", b"3\r\n"), ("abc\n", "wc -c", b"4\r\n"), ("", "cat; cat; echo end", b"end\r\n"),
                                ("a", "sleep 0.3; stty -icanon; stty icanon; cat; cat; echo end", b"end\r\n")):
        process = box.start(["sh", "-c", command], terminal=True)
        process.write(typed)
        process.close_stdin()
        expect(f"the end of {command!r} after {typed!r}", process.wait(timeout=PATIENCE).stdout[-len(end):], end)


def nested_shells_end(_, box):
    process = box.start(["bash"], terminal=True)
    process.write("bash\necho in$((1 + 1))\n")
    process.close_stdin()
    assert b"in2" in process.wait(timeout=PATIENCE).stdout


def mount_points_are_written(user, box):
    top = local(user, "mounted", name=("uploaded", 0o600))
    mount_file(box, "/behind", "/mounted/name")
    for write, content in ((lambda: box.write("/mounted/name", "a longer text"), b"a longer text"),
                           (lambda: box.upload(top, "/mounted"), b"uploaded"),
                           (lambda: box.write("/mounted/name", ""), b""),
                           (lambda: box.upload(top / "name", "/mounted/"), b"uploaded")):
        write()
        expect("the file and its directory", (box.read("/behind"), len(box.list("/mounted"))), (content, 1))


def downloads_keep_owners_and_mounts(user, box):
    def by_plugin(source, target):
        expect("the plugin's result", user.run("kubectl", "cocoon", "cp", f"{box.name}:{source}", target), (0, "", ""))
    box.write("/fresh", "new")
    for download in (box.download, by_plugin):
        top = local(user, f"owned-{download.__name__}", file=("old", 0o600), behind=("old", 0o644), mounted=("", 0o644))
        os.chown(top / "file", NOBODY, NOBODY)
        download("/fresh", top / "file")
        expect("the owner", ((top / "file").stat().st_uid, (top / "file").stat().st_gid), (NOBODY, NOBODY))
        subprocess.run(["mount", "--bind", top / "behind", top / "mounted"], check=True)
        try:
            download("/fresh", top / "mounted")
        finally:
            subprocess.run(["umount", top / "mounted"], check=True)
        expect("the mounted file", ((top / "behind").read_text(), len(list(top.iterdir()))), ("new", 3))


def existing_files_keep_their_owner(user, box):
    top = local(user, "owners", settings=("new", 0o600))
    for name, write in {"directory": lambda: box.upload(top, "/app"), "file": lambda: box.upload(top / "settings", "/app/"),
                        "write": lambda: box.write("/app/settings", "new")}.items():
        shell(box, f"mkdir -p /app; echo old > /app/settings; chown {NOBODY}:50 /app/settings; chmod 600 /app/settings;"
                   "python3 -c \"import os; os.setxattr('/app/settings', 'user.note', b'kept')\"")
        write()
        expect(f"after the {name}", (box.read("/app/settings", user=NOBODY), shell(box, "stat -c %u:%g /app/settings")),
               (b"new", f"{NOBODY}:50"))
        shell(box, "python3 -c \"import os; os.getxattr('/app/settings', 'user.note')\"")
    shell(box, "chmod 4755 /app/settings; ln -s settings /app/link")
    box.write("/app/link", "new")
    expect("a file in place of a link", shell(box, "stat -c %u:%a /app/link"), "0:755")


def users_cannot_take_files_away(user, box):
    source = local(user, "others", file=("new", 0o644)) / "file"
    shell(box, "mkdir -m 777 /open; mkdir /closed; echo old | tee /open/shared /open/private /open/roots /closed/own;"
               f"chown 7:7 /open/shared /open/private; chmod 666 /open/shared; chown {NOBODY} /closed/own")
    error = raised(PermissionError, "in_place=True", box.write, "/open/shared", "new", user=NOBODY)
    expect("the refused write", (error.errno, box.read("/open/shared")), (errno.EPERM, b"old\n"))
    raised(PermissionError, "private", box.upload, source, "/open/private", user=NOBODY)
    for path in ("/open/shared", "/open/roots", "/closed/own"):
        box.upload(source, path, user=NOBODY)
    expect("the files", shell(box, "for file in /open/* /closed/*; do echo $(stat -c %u $file) $(cat $file); done").split("\n"),
           ["7 old", f"{NOBODY} new", "7 new", f"{NOBODY} new"])


def kernel_files_are_copied(user, box):
    top = local(user, "kernel", value=("42\n", 0o644))
    raised(PermissionError, "in_place=True", box.write, "/proc/sys/vm/swappiness", "10")
    box.upload(top / "value", "/proc/sys/vm/swappiness")
    box.download("/sys/class/net/lo/mtu", top / "mtu")
    expect("a setting and an attribute", (box.read("/proc/sys/vm/swappiness"), (top / "mtu").read_text()), (b"42\n", "65536\n"))


PARTS = [uploaded_code_runs, rewritten_code_gets_another_second, downloads_have_the_present_time, downloads_of_unknown_size,
         uploads_of_unknown_size, existing_files_keep_their_mode, directory_over_a_file, uploads_follow_links,
         terminal_input_ends]
REAL_PARTS = [mount_points_are_written, downloads_keep_owners_and_mounts, existing_files_keep_their_owner,
              users_cannot_take_files_away, kernel_files_are_copied, files_that_change, nested_shells_end]
