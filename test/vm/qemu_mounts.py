#!/usr/bin/env python3
"""The read-only image mounts of cocoon-qemu and cocoon-guest, without a cluster."""
import hashlib
import json
import os
import pathlib
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
from cluster import enter_namespace, wait
from oci_layout import entry, symlink, tar_of, write_layout
from qemu_boot import boot_copy, cut_power
from qemu_runtime import PATIENCE, boot, clear, main, platform, released, says, shell, snapshots
from scenario import expect

CONTENT = os.urandom(300000)
CHECKSUM = hashlib.md5(CONTENT).hexdigest()


def import_data(host):
    """Returns the name of a data image, which has a kernel, deletions and another platform."""
    first = [entry("file", CONTENT), entry("deleted"), entry("sub dir/"), entry("sub dir/inner", b"inner"), symlink("link", "/sub dir"),
             symlink("loop", "sub dir/../loop"), entry("boot/"), entry("boot/vmlinuz"), entry("boot/initrd.img")]
    with tempfile.TemporaryDirectory() as folder:
        layout = write_layout(pathlib.Path(folder, "layout"), [tar_of(first), tar_of([entry(".wh.deleted")])], architecture="s390x")
        expect("import", host.run("image", "import", "prepared.invalid/data:0", input=host.prepare(layout, is_data=True)).stderr, b"")
    name = "prepared-images:data-" + json.loads(host.cocoon("image", "inspect", "prepared.invalid/data:0"))["id"].removeprefix("sha256:")
    says(host.refusal("image", "tag", "prepared.invalid/data:0", "prepared-images:data-" + "0" * 64), "and its digest")
    host.cocoon("image", "tag", "prepared.invalid/data:0", name)
    host.cocoon("image", "rm", "prepared.invalid/data:0")
    return name


def disk_of(host, name):
    return pathlib.Path(json.loads(host.cocoon("image", "inspect", name))["path"])


def flag(name, paths):
    """paths: {mountPath: subPath}"""
    return "--mounts", json.dumps([{"image": "data:1", "mountPath": path, "subPath": sub, "prepared": name} for path, sub in paths.items()])


def run(host, vm, name, paths):
    host.cocoon("vm", "run", "--name", vm, "--cpu", "1", "--memory", "512M", *flag(name, paths), "busybox")


def expect_data(host, vm, path="/mnt/data"):
    expect(f"the file in {vm}", shell(host, vm, f"echo 1 > /proc/sys/vm/drop_caches; md5sum < {path}/file").split()[0], CHECKSUM)


def expect_power_off(host, vm, cause):
    wait(f"{vm} has stopped", PATIENCE, lambda: host.record(vm).get("stale"))
    says(host.cocoon("vm", "logs", vm), cause)
    host.cocoon("vm", "rm", vm)


def mounts_sixteen_that_root_cannot_change(one, _two):
    name = import_data(one)
    others = {f"/many/{number}": "" for number in range(12)}
    run(one, "writer", name, {"/mnt/data": "", "/tmp/with space": "sub dir", "/var/lib/docker/x": "link", "/" + "l" * 254: "", **others})
    expect("the image's files", shell(one, "writer", "ls -A /mnt/data").splitlines(), ["boot", "file", "link", "loop", "sub dir"])
    expect("subPaths", shell(one, "writer", "cat '/tmp/with space/inner' /var/lib/docker/x/inner"), "innerinner")
    options = [set(line.split()[3].split(",")) for line in shell(one, "writer", "grep squashfs /proc/mounts | grep -v /dev/vda").splitlines()]
    expect("restricted mounts", [{"ro", "nosuid", "nodev"} <= found for found in options], [True] * 16)
    says(shell(one, "writer", """touch /mnt/data/new 2>&1; mount -o remount,rw /mnt/data; disk=$(awk '$2 == "/mnt/data" {print $1}' /proc/mounts)
                                 blockdev --setrw $disk; dd if=/dev/zero of=$disk bs=4k count=9 conv=fsync; true"""), "Read-only")
    expect("the host's disk", hashlib.sha256(disk_of(one, name).read_bytes()).hexdigest(), name[-64:])
    one.cocoon("snapshot", "save", "--name", "sixteen", "writer")
    one.cocoon("vm", "clone", "--name", "fork", "sixteen")
    expect_data(one, "fork", "/many/11")


def keeps_its_data_on_each_host_until_nothing_needs_it(one, two):
    def survives_collection():
        one.cocoon("gc")
        return disk.exists()
    name = import_data(one)
    disk = disk_of(one, name)
    run(one, "first", name, {"/mnt/data": ""})
    one.cocoon("image", "rm", name)
    expect("for a VM", survives_collection(), True)
    shell(one, "first", "sync")
    cut_power(one, "first")
    one.cocoon("vm", "start", "first")
    expect_data(one, "first")
    one.cocoon("vm", "hibernate", "--name", "saved", "first")
    one.cocoon("vm", "restore", "first", "saved")
    expect_data(one, "first")
    one.cocoon("vm", "rm", "--force", "first")
    expect("for a snapshot", survives_collection(), True)
    expect("whether it needs the trait", "mounts-images" in platform(one, "saved").split(","), True)

    two.run("image", "import", "busybox", input=one.tar)
    two.run("snapshot", "import", "--name", "moved", input=one.run("snapshot", "export", "saved").stdout)
    for words in ((), ("--boot",)):
        says(two.refusal("vm", "clone", *words, "--name", "moved", "moved"), f"data image sha256:{name[-64:]} is not on this host")
    expect("VMs and snapshots after the refusal", (two.vms(), list(snapshots(two))), ([], ["moved"]))
    says(two.run("image", "import", name, input=disk.read_bytes()[:-1]).stderr.decode(), "truncated or damaged")
    expect("import", two.run("image", "import", name, input=disk.read_bytes()).stderr, b"")
    two.cocoon("vm", "clone", "--name", "moved", "moved")
    expect_data(two, "moved")
    one.cocoon("snapshot", "rm", "saved")
    expect("for nothing", survives_collection(), False)


def changes_its_mounts_only_in_a_boot(one, _two):
    name = import_data(one)
    expect("the mounts of a guest that could have some", one.record("main")["config"]["mounts"], [])
    one.cocoon("snapshot", "save", "--name", "none", "main")
    expect("whether it needs the trait", "mounts-images" in platform(one, "none"), False)
    says(one.refusal("vm", "clone", *flag(name, {"/new": ""}), "none"), "needs --boot")
    for path in ("/", "/proc/x", "/a/../b", "relative"):
        says(one.refusal("vm", "clone", "--boot", *flag(name, {path: ""}), "none"), "mountPath")
    says(one.refusal("vm", "clone", "--boot", *flag("busybox", {"/new": ""}), "none"), "must end with :data-HEX")
    boot_copy(one, "none", *flag(name, {"/new": ""}), vm="added")
    shell(one, "added", "echo kept > /note; sync")
    one.cocoon("vm", "hibernate", "--name", "one", "added")
    boot_copy(one, "one", vm="kept")
    expect_data(one, "kept", "/new")
    boot_copy(one, "one", "--mounts", "[]", vm="removed")
    expect("its files", shell(one, "removed", "cat /note; ls /new"), "kept")


def powers_off_if_a_mount_fails(one, _two):
    name = import_data(one)
    for paths, cause in (({"/mnt": "sub dir/missing"}, "correct the subPath"), ({"/mnt": "file"}, "correct the subPath"),
                         ({"/mnt": "link/missing"}, "correct the subPath"), ({"/mnt": "loop"}, "correct the subPath"),
                         ({"/bin/sh/x": ""}, "choose another mountPath")):
        says(one.refusal("vm", "run", "--name", "failed", *flag(name, paths), "busybox"), cause)
    expect("VMs", one.vms(), ["main"])
    one.cocoon("snapshot", "save", "--name", "saved", "main")
    for paths, cause in (({"/mnt": "link/missing"}, "open the subPath link/missing"), ({"/data": ""}, "use that mountPath as a directory")):
        boot_copy(one, "saved", *flag(name, paths))
        expect_power_off(one, "copy", cause)


def a_guest_of_0_7_0_gets_no_mounts(_, two):
    old = released(two, "0.7.0")
    old.build = pathlib.Path(old.sim).parent
    old.import_image("busybox", plain_images.busybox(two.root.parent / "old-layout"))
    boot(old)
    old.cocoon("vm", "hibernate", "--name", "old", "main")
    says(two.refusal("vm", "clone", "--boot", *flag(import_data(two), {"/mnt/data": ""}), "old"), "cannot mount them")
    two.cocoon("vm", "clone", "--name", "copy", "old")
    expect("whether the old guest can mount", "mounts" in two.record("copy")["config"], False)
    clear([two])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main([mounts_sixteen_that_root_cannot_change, keeps_its_data_on_each_host_until_nothing_needs_it,
                   changes_its_mounts_only_in_a_boot, powers_off_if_a_mount_fails, a_guest_of_0_7_0_gets_no_mounts]))
