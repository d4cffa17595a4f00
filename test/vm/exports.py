"""changes() and export() on real guests. An export is compared with its sandbox in umoci, in a new sandbox, and in
Podman if that is installed."""
import json
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import tarfile
import tempfile
import unittest

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, expect_in, raised, wait
from client_transfers import shell
from cocoon_sandbox import FileError, OutputTooLarge, Unsupported, create

import plain_images
from cases import run_suite
from cluster import REPO, enter_namespace
from guest_changes import old_boot_layer
from oci_layout import copy, entry, expect_same_files, hard_link, symlink, tar_of, unpacked_files, write_layout
from plain_guests import OUR_MODULES, OUR_PATHS, OUR_TREES
from plain_images import WITNESS, parse_files, witness
from qemu_client import Cluster
from test_claims import grant_secrets

CA = "# BEGIN Cocoon egress CA\nthe-certificate\n# END Cocoon egress CA\n"
NET_RAW = struct.pack("<5I", 0x2000001, 1 << 13, 0, 0, 0)
LONG = "/work/" + "long-" * 40


def furnished(folder):
    files = ["kept", "deleted", "rewritten", "touched", "same", "old/a", "old/sub/b", "emptied/a", "emptied/b", "swap/a", "shape/a", "one"]
    return write_layout(folder, [tar_of([
        *plain_images.busybox_entries(), *(entry(f"srv/{name}", name.encode()) for name in files), entry("srv/swap/b", b"SWAP/B"),
        hard_link("opt/other", "srv/one"), symlink("srv/link", "kept"), entry("data/kept", b"1"), entry("data/gone", b"2"),
        entry("etc/passwd", b"root:x:0:0::/root:\nweb:x:1234:4321::/srv:\n"), entry("etc/shadow", b"root:hash:1::::::\n"),
        entry("etc/hosts", b"the image's\n"), entry("etc/environment", b"A=1\n"), entry("etc/ssl/roots.pem", b"roots\n", mode=0o444),
        symlink("etc/ssl/cert.pem", "/etc/ssl/roots.pem"), entry("var/lib/dbus/machine-id")])],
        {"Entrypoint": ["sleep"], "Cmd": ["infinity"], "User": "web", "WorkingDir": "/missing/workdir", "Volumes": {"/data": {}},
         "Env": ["PATH=/bin", "MODE=image"]})


def boot(case, user, image, **options):
    return case.stack.enter_context(create(image, cpu=1, memory="512Mi", timeout=20 * PATIENCE,
                                           spec={"nodePool": case.pool}, **options, **user.access))


def as_root(box, script):
    box.run(["sh", "-ec", script], user=0, check=True)


def changes_of(box, *path):
    return [f"{change.kind} {change.path}" for change in box.changes(*path)]


def command(user, name, *words):
    return user.run(sys.executable, "-c", f"import sys; sys.path.insert(0, {str(REPO / 'python')!r});"
                    f"from cocoon_sandbox._cli.{name} import main; sys.exit(main())", *words)


def load(case, *words):
    """Returns the image's name."""
    return subprocess.check_output([case.cluster.build / "kubectl-cocoon", "image", "load", "-n", case.namespace, *words], text=True,
                                   env=dict(case.cluster.env, OCI_REGISTRY=case.cluster.oci_registry)).strip()


def contents_of(archive):
    """The image's settings, and {name: (header, content)}."""
    with tarfile.open(archive) as outer, tarfile.open(fileobj=outer.extractfile("layer.tar")) as layer:
        files = {each.name: (each, layer.extractfile(each).read() if each.isreg() else None) for each in layer}
        return json.load(outer.extractfile("config.json"))["config"], files


def every_kind_of_change(case):
    case.add_node()
    grant_secrets(case)
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": "keys"}, "stringData": {"KEY": "the-secret"}})
    case.api.must("POST", f"{case.core}/configmaps", {"metadata": {"name": "map"}, "data": {"COLOR": "blue"}})
    user, folder = Tenant(case), pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    box = boot(case, user, case.cluster.image_of(furnished), env={"MODE": "test"}, secrets=["keys"], config_maps=["map"])
    expect("the variables in the guest", shell(box, "echo $KEY $COLOR $MODE"), "the-secret blue test")
    expect("the changes of a new sandbox", changes_of(box), [])
    case.kubectl("exec", "-i", box.pod_name, "--", "/.cocoon/cocoon-guest", "trust", input=CA)
    expect_in("the bundle", b"the-certificate", box.read("/etc/cocoon/ca-bundle.crt"))
    expect("the changes with a CA", changes_of(box), [])

    as_root(box, f"""cd /srv; rm deleted; echo -n REWRITTEN > rewritten; touch touched; cp same copy; cat copy > same; rm copy
        mv old new; rm -r emptied; mkdir emptied; echo -n emptied/a > emptied/a; mv swap/b swap/a; rm -r shape; touch shape
        ln -sf same link; echo -n ONE > one; rm /data/gone; echo 3 > /data/new; echo 4 > /var/lib/docker/image
        mkdir /work /mnt; cd /work; mknod device c 240 70000; mkfifo pipe; echo 5 > {LONG}; ln {LONG} twin; touch "$(printf 'e\\033[2J\\n\\377')"
        mount -t tmpfs tmpfs /mnt; touch /mnt/file /dev/shm/file; echo '127.0.0.9 db' >> /etc/hosts; echo B=2 >> /etc/environment""")
    expected = ["deleted /data/gone", "added /data/new", "changed /etc/environment", "changed /opt/other", "deleted /srv/deleted",
                "deleted /srv/emptied/b", "changed /srv/link", "added /srv/new", "added /srv/new/a", "added /srv/new/sub",
                "added /srv/new/sub/b", "deleted /srv/old", "changed /srv/one", "changed /srv/rewritten", "changed /srv/shape",
                "changed /srv/swap/a", "deleted /srv/swap/b", "added /var/lib/docker", "added /var/lib/docker/image", "added /work",
                "added /work/device", "added /work/e\x1b[2J\n\udcff", f"added {LONG}", "added /work/pipe", "added /work/twin"]
    expect("the changes", changes_of(box), expected)
    expect("those of one directory", changes_of(box, "/srv/new/sub/"), ["added /srv/new/sub", "added /srv/new/sub/b"])
    expect("those of a deleted one", changes_of(box, "/srv/old/sub"), ["deleted /srv/old"])
    raised(OutputTooLarge, "larger limit", box.changes, limit=100)
    expect("kubectl cocoon diff", command(user, "diff", box.name, "/work")[:2],
           (0, f"A /work\nA /work/device\nA '/work/e\\x1b[2J\\n\\udcff'\nA {LONG}\nA /work/pipe\nA /work/twin\n"))

    raised(OutputTooLarge, "larger limit", box.export, folder / "image.tar", limit=1 << 16)
    expect("what the error left", os.listdir(folder), [])
    expect("kubectl cocoon export", command(user, "export", box.name, str(folder / "image.tar"), "-t", "app:v1")[:2], (0, "app:v1\n"))
    settings, files = contents_of(folder / "image.tar")
    expect("the settings", settings, {"Entrypoint": ["sleep"], "Cmd": ["infinity"], "User": "web", "WorkingDir": "/missing/workdir",
                                      "Volumes": {"/data": {}}, "Env": ["PATH=/bin", "MODE=test", "COLOR=blue"]})
    whole = (folder / "image.tar").read_bytes()
    expect("what must stay behind", [word for word in (b"the-secret", b"the-certificate", b"cocoon/", b"-cocoon", b"mnt/file", b"shm/file")
                                     if word in whole], [])
    expect("files that Cocoon edits, and volumes",
           [files[name][1] for name in ("etc/hosts", "etc/environment", "etc/ssl/roots.pem", "var/lib/dbus/machine-id", "data/new")],
           [b"the image's\n", b"A=1\nB=2\n", b"roots\n", b"", b"3\n"])

    other = boot(case, user, load(case, folder / "image.tar"))
    facts = "cd /work; stat -c '%n %F %h %t:%T' device pipe twin; cat /data/* /opt/other /var/lib/docker/image; ls /srv e*; id -u; echo $COLOR"
    expect("a sandbox of the export", other.run(["sh", "-ec", facts], check=True).stdout, box.run(["sh", "-ec", facts]).stdout)
    expect("its changes", changes_of(other), [])

    box.reboot(timeout=10 * PATIENCE)
    expect("the changes after a reboot", [each for each in changes_of(box) if each != "added /mnt"], expected)
    for name in ("/bin", "/.cocoon"):
        box.remove(name, recursive=True, user=0)
    expect("without a shell", changes_of(box, "/bin"), ["deleted /bin"])
    box.export(folder / "image.tar")
    expect("the settings without /.cocoon", contents_of(folder / "image.tar")[0], settings)


def package(folder):
    (folder / "hello/DEBIAN").mkdir(parents=True)
    (folder / "hello/DEBIAN/control").write_text("Package: hello\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: test\n")
    (folder / "hello/usr/bin").mkdir(parents=True)
    (folder / "hello/usr/bin/hello").write_text("#!/bin/sh\necho hello\n")
    (folder / "hello/usr/bin/hello").chmod(0o755)
    subprocess.run(["dpkg-deb", "--root-owner-group", "-Zgzip", "-b", folder / "hello"], check=True, capture_output=True)
    return folder / "hello.deb"


def comparable(files):
    """Without what guests and engines add, and in whole seconds."""
    return {path: file._replace(mtime_ns=file.mtime_ns and file.mtime_ns // 10 ** 9) for path, file in files.items()
            if path not in (*OUR_PATHS, "/run/.containerenv", "/etc/mtab") and not OUR_MODULES.fullmatch(path)
            and "/" + path.split("/")[1] not in OUR_TREES}


def files_of(box):
    return comparable(parse_files(box.run([WITNESS, "files"], check=True, timeout=None).text))


def a_prepared_sandbox_leaves_as_an_image(case):
    case.add_node()
    user, folder = Tenant(case), pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    box = boot(case, user, case.cluster.image_of(plain_images.debian))
    box.upload(package(folder), "/dev/shm/")
    box.write(WITNESS, witness(), mode=0o755)
    as_root(box, f"""dpkg -i /dev/shm/hello.deb; rm /etc/issue; mv /usr/share/base-files /usr/share/renamed; chmod 4750 /usr/bin/tac
        chown 7:8 /etc/debian_version
        python3 -Bc "import os; os.setxattr('/usr/bin/sleep', 'security.capability', {NET_RAW!r}); os.setxattr('/opt', 'user.a', b'1')" """)
    changes = changes_of(box)
    named = ["added /usr/bin/hello", "changed /var/lib/dpkg/status", "deleted /etc/issue", "deleted /usr/share/base-files",
             "added /usr/share/renamed", "changed /usr/bin/tac", "changed /etc/debian_version", "changed /usr/bin/sleep", "changed /opt"]
    expect("changes that are missing", [each for each in named if each not in changes], [])
    expect("other changes", [each for each in changes if each not in named and "dpkg" not in each and "/renamed/" not in each],
           [f"added {WITNESS}"])
    expected, name = files_of(box), box.export(archive := folder / "image.tar")
    expect("the capability", expected["/usr/bin/sleep"].xattrs, {"security.capability": NET_RAW})
    print(f"     {len(changes)} changes; the export has {archive.stat().st_size >> 20} MiB", flush=True)

    copy(f"docker-archive:{archive}", f"oci:{folder}/layout:latest")
    expect_same_files(comparable(unpacked_files(folder / "layout")), expected)
    print(f"     {len(expected)} files are equal in umoci", flush=True)
    if shutil.which("podman"):
        podman = ["podman", f"--root={folder}/root", f"--runroot={folder}/run", f"--tmpdir={folder}/tmp", "--storage-driver=vfs",
                  "--cgroup-manager=cgroupfs", "--events-backend=none"]
        subprocess.run([*podman, "load", "-qi", archive], check=True, stdout=subprocess.DEVNULL)
        container = [*podman, "run", "--rm", "--pull=never", "--network=none", "--cap-add=NET_RAW",
                     "--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024", name]  # its defaults may exceed what this machine allows
        expect("in Podman", subprocess.check_output([*container, "sh", "-c", "hello; pwd; echo $LANG"], text=True), "hello\n/root\nC.UTF-8\n")
        expect_same_files(comparable(parse_files(subprocess.check_output([*container, WITNESS, "files"], text=True))), expected)
        print("     they are equal in Podman", flush=True)
    else:
        print("     Podman is not installed, so no engine has run the export", flush=True)
    other = boot(case, user, load(case, archive))
    expect_same_files(files_of(other), expected)
    expect("the package in a new sandbox", shell(other, "hello"), "hello")
    print("     they are equal in a new sandbox", flush=True)


def a_directory_boots(case):
    case.add_node()
    folder = pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    names = ["é", os.fsdecode(b"\xff"), "n" * 200]
    for name in names:
        (folder / name).write_bytes(os.fsencode(name))
        (folder / name).chmod(0o600)
        (folder / f"{name}.link").symlink_to(name)
    box = boot(case, Tenant(case), load(case, folder, "files:v1"))
    expect("the files, for another user", [box.read(f"/{name}.link", user=1234) for name in names], list(map(os.fsencode, names)))


def with_init(folder):
    return write_layout(folder, [tar_of([*plain_images.busybox_entries(), symlink("sbin/init", "/bin/busybox"), entry("etc/inittab")])],
                        {"Cmd": ["/sbin/init"]})


def commands_are_in_the_namespaces_of_an_init_system(case):
    case.add_node()
    box, folder = boot(case, Tenant(case), case.cluster.image_of(with_init)), pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    wait("the init system", PATIENCE, lambda: box.read("/proc/1/comm") == b"init\n", 0.5)
    as_root(box, "echo 1 > /new; echo 2 > /var/lib/docker/new; mount -t tmpfs tmpfs /tmp; touch /tmp/file")
    expect("the changes", changes_of(box), ["added /new", "added /var", "added /var/lib", "added /var/lib/docker", "added /var/lib/docker/new"])
    box.export(folder / "image.tar")
    expect("the new files", [name for name in contents_of(folder / "image.tar")[1] if name.endswith(("new", "/file"))], ["new", "var/lib/docker/new"])


def add_odd_trees(box):
    as_root(box, "mkdir /w; ln -s /srv/kept /w/link; ln -s loop /w/loop; ln -s ../srv /w/way; rm /srv/deleted; truncate -s 300G /w/sparse")


def add_deep_tree(box):
    """It is joined from two halves, since a shell cannot enter it."""
    name = "n" * 250
    half = f"{name}/" * 9
    as_root(box, f"mkdir -p /d/{half} /half/{half}; mv /half/{name} /d/{half}; touch /d/work")


def warning_of(call, *arguments):
    with unittest.TestCase().assertLogs("cocoon_sandbox", "WARNING") as logs:
        result = call(*arguments)
    return result, "\n".join(logs.output)


def odd_trees(case):
    case.add_node()
    user, folder = Tenant(case), tempfile.mkdtemp(dir=case.cluster.dir)
    box = boot(case, user, case.cluster.image_of(furnished))
    add_odd_trees(box)
    expect("with links on the way", [changes_of(box, path) for path in ("/w/link", "/w/loop/a", "/w/way/deleted")],
           [["added /w/link"], ["added /w/loop"], ["deleted /srv/deleted", "added /w/way"]])
    raised(OutputTooLarge, f"of which '/w/sparse' has {300 << 30}", box.export, f"{folder}/image.tar", limit="48Mi")
    add_deep_tree(box)
    changes, warning = warning_of(changes_of, box, "/d")
    expect("beside a deep directory", (len(changes), changes[-1]), (18, "added /d/work"))
    expect_in("the warning", "the first at '/d/nnn", warning)
    expect_in("that of kubectl cocoon diff", "are not listed", command(user, "diff", box.name, "/d")[2])
    raised(FileError, "a path below /d/nnn", box.export, f"{folder}/image.tar", limit="48Mi")
    expect("what the errors left", os.listdir(folder), [])


def last_boot_layer():
    return pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.8.0"], text=True).strip(), "boot-layer.tar")


def odd_trees_in_a_guest_of_0_8(case):
    case.add_node(VK_BOOT_LAYER=str(last_boot_layer()))
    box, folder = boot(case, Tenant(case), case.cluster.image_of(furnished)), tempfile.mkdtemp(dir=case.cluster.dir)
    box.export(f"{folder}/image.tar")
    add_odd_trees(box)
    expect("the changes", changes_of(box, "/srv"), ["deleted /srv/deleted"])
    expect_in("the warning", "'/w/link' is a link", warning_of(changes_of, box, "/w/link")[1])
    raised(OutputTooLarge, "with '/w/sparse'", box.export, f"{folder}/image.tar", limit="48Mi")
    add_deep_tree(box)
    raised(FileError, "remove that directory", box.changes)


def old_guests_get_a_remedy(case):
    """Their cocoon-guest is that of 0.7.0."""
    case.add_node(VK_BOOT_LAYER=str(old_boot_layer()))
    box, folder = boot(case, Tenant(case), case.cluster.image_of(plain_images.busybox)), tempfile.mkdtemp(dir=case.cluster.dir)
    raised(Unsupported, "use a new sandbox", box.changes)
    raised(Unsupported, "use a new sandbox", box.export, f"{folder}/image.tar")
    expect("what the error left", os.listdir(folder), [])


if __name__ == "__main__":
    plain_images.debian()
    old_boot_layer()
    last_boot_layer()
    enter_namespace()
    sys.exit(run_suite([], [every_kind_of_change, a_prepared_sandbox_leaves_as_an_image, a_directory_boots,
                            commands_are_in_the_namespaces_of_an_init_system, odd_trees, odd_trees_in_a_guest_of_0_8,
                            old_guests_get_a_remedy], cluster_class=Cluster))
