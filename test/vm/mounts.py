#!/usr/bin/env python3
"""Real guests with read-only image mounts, in a cluster. DATA_MIB sets the size of the shared data set."""
import dataclasses
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import zlib

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration")]
import plain_images
from cases import PATIENCE, cocoonset, cocoonsnapshot, expect, is_ready
from cluster import wait
from oci_layout import entry, push, symlink, tar_of, write_layout
from plain_guests import Guest, agent_of, run_on_qemu
from tenants import install_roles
from test_manual import example, user_shell

MIB = 1 << 20
DATA_MIB = int(os.environ.get("DATA_MIB", "96"))


def with_holder(folder):
    with tempfile.NamedTemporaryFile() as program:
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", program.name,
                        pathlib.Path(__file__).with_name("hold_file.c"), "-lz"], check=True)
        holder = entry("bin/hold_file", pathlib.Path(program.name).read_bytes(), mode=0o755)
    return write_layout(folder, [tar_of([*plain_images.busybox_entries(), holder])], {"Cmd": ["sh"]})


def publish_data(case, content, tag="v1"):
    """Pushes an image with the file /set/file, and returns its reference."""
    with tempfile.TemporaryDirectory(dir=case.cluster.dir) as folder:
        layout = write_layout(pathlib.Path(folder, "layout"), [tar_of([entry("set/"), entry("set/file", content)])], level=0)
        return push(layout, f"{case.cluster.source_address}/{case.namespace}:{tag}")


def mounting(data, sub_path="set"):
    return [{"image": data, "mountPath": "/data", "subPath": sub_path}]


def shell(case, script, name="demo"):
    return Guest(case, f"{name}-0").run("sh", "-ec", script).strip()


def data_files(node):
    return list(node.root.glob("qemu/layers/*.data"))


def private_mib(case, name):
    """The memory of the guest and of its QEMU."""
    _, vm = case.vm_of(case.pods()[f"{name}-0"])
    status = pathlib.Path(f"/proc/{vm['pid']}/status").read_text()
    return sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s+(\d+)", status))) / 1024


def paused_mib(case, name):
    """The size of the set's first snapshot in the registry."""
    case.suspend(name)
    manifest, _ = case.cluster.manifest(case.vm_name(f"{name}-0"), "hibernate")
    return sum(layer["size"] for layer in manifest["layers"]) / MIB


def four_guests_share_one_copy(case):
    content = os.urandom(DATA_MIB * MIB)
    data, checksum, node = publish_data(case, content), hashlib.md5(content).hexdigest(), case.add_node()
    images = [case.cluster.publish(build)[0] for build in (plain_images.busybox, with_holder)]
    paused = {}
    for name, mounts in (("without", []), ("unread", mounting(data))):
        case.apply(cocoonset(name, agent=agent_of(images[0], mounts=mounts)))
        case.await_running(name)
        paused[name] = paused_mib(case, name)
    readers, added = [f"reader{number}" for number in range(4)], []
    for number, name in enumerate(readers):
        case.apply(cocoonset(name, agent=agent_of(images[number % 2], mounts=mounting(data))))
        case.await_running(name)
        before = private_mib(case, name)
        expect(f"the data in {name}", shell(case, "md5sum /data/file", name).split()[0], checksum)
        added.append(round(private_mib(case, name) - before))

    (disk,) = data_files(node)
    for vm in node.vms().values():
        held = [path for path in pathlib.Path(f"/proc/{vm['pid']}/fd").iterdir() if os.readlink(path).endswith(".data")]
        expect("whether each QEMU reads that one file", {path.samefile(disk) for path in held}, {True})
    cached = int(subprocess.check_output(["fincore", "--bytes", "--noheadings", "--output=RES", disk])) / MIB
    on_disks = [sum(path.stat().st_blocks for path in (node.root / "run/qemu" / vm["id"]).glob("cow.*")) / 2048 for vm in node.vms().values()]
    paused["read"] = paused_mib(case, readers[0])
    print(f"{DATA_MIB} MiB of data: {disk.stat().st_size / MIB:.1f} MiB on the host's disk, {cached:.1f} MiB in its page cache; reading adds "
          f"{added} MiB to guests of 512 MiB, whose disks have at most {max(on_disks):.1f} MiB; first pauses in MiB: "
          + ", ".join(f"{name} {size:.1f}" for name, size in paused.items()))
    expect("whether the copy is as large as the data", disk.stat().st_size < 1.01 * len(content), True)
    expect("whether each guest's disk is far smaller than the data", max(on_disks) < DATA_MIB / 4, True)
    expect("whether an unread mount adds under 5 % to a pause", paused["unread"] - paused["without"] < 0.05 * DATA_MIB, True)


@dataclasses.dataclass
class Holder:
    """The process hold_file of a set's guest."""
    case: object
    checksum: int
    name: str = "demo"
    count: int = 0

    def check(self, step):
        self.case.await_running(self.name)
        self.count += 1
        found = shell(self.case, "until [ -p /dev/shm/ask ]; do sleep 1; done; echo > /dev/shm/ask; cat /dev/shm/sums", self.name)
        expect(f"the counter and the checksums after {step}", found, f"{self.count} {self.checksum} {self.checksum}")


def take(case, name):
    case.apply(cocoonsnapshot(name))
    wait(f"snapshot {name}", PATIENCE, lambda: case.api.get(f"{case.snapshots}/{name}").get("status", {}).get("readyToUse"), 0.3)
    return case.api.get(f"{case.snapshots}/{name}")["status"]


def roll_back(case, name):
    case.edit(restore={"snapshotName": name, "requestID": "1"})
    wait("the rollback", PATIENCE, lambda: case.cocoonset()["status"].get("restore", {}).get("phase") == "Completed", 0.3)


def fail_over(case, node):
    """The guest fails over to the snapshot of a pause. Returns the new host."""
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    case.cluster.lose_node(node)
    case.nodes.remove(node)
    other = case.add_node()
    case.kubectl("delete", "node", node.name)
    case.kubectl("delete", "pod", "demo-0", "--force", "--wait=false", "--ignore-not-found")
    case.await_running_on(other)
    return other


def restore_from_backup(case, node):
    """On a new host, after the registry has lost the data image and its source is gone."""
    install_roles(case.cluster)
    run = user_shell(case, case.cluster.dir / "backup")
    run(example("backup.sh"))
    case.kubectl("delete", "cocoonsnapshots,cocoonsets", "--all")
    disk = max(data_files(node), key=lambda path: path.stat().st_size)
    (blob,) = (case.cluster.dir / "registry").rglob(f"blobs/sha256/*/{disk.stem.removeprefix('sha256:')}")
    shutil.rmtree(blob)
    case.cluster.source.kill()
    case.kubectl("cordon", node.name)
    case.add_node()
    run(example("restore.sh"))


def keeps_an_open_file_while_its_tag_moves(case):
    content, first = os.urandom(8 * MIB), case.add_node()
    data = publish_data(case, content, "latest")
    agent = agent_of(case.cluster.publish(with_holder)[0], mounts=mounting(data), command=["hold_file", "/data/file"])
    case.apply(cocoonset(agent=agent, hibernatePolicy="release", snapshotPolicy="until-deleted"))
    holder = Holder(case, zlib.crc32(content))
    holder.check("the boot")
    publish_data(case, b"moved", "latest")

    case.suspend()
    case.edit(suspend=False)
    holder.check("a pause")

    template, saved = take(case, "early")["forkTemplate"], dataclasses.replace(holder)
    expect("the mounts of a fork", template["spec"]["agent"]["mounts"], mounting(data))
    case.apply(cocoonset("fork") | {"spec": template["spec"]})
    dataclasses.replace(saved, name="fork").check("a fork")
    case.delete(name="fork")

    second = case.add_node()
    case.drain(first)
    case.await_running_on(second)
    holder.check("a move")
    expect("losses", case.losses(), {})

    roll_back(case, "early")
    holder = saved
    holder.check("a rollback")

    third = fail_over(case, second)
    holder.check("a failover")

    case.apply(cocoonset("new", agent=agent))
    case.await_running("new")
    expect("the file of a new guest", shell(case, "cat /data/file", "new"), "moved")
    case.delete(name="new")

    restore_from_backup(case, third)
    holder.check("a restore from a backup")


def edit_mounts(case, mounts, phase):
    case.edit(agent={"mounts": mounts})
    wanted = (f"edit-{case.cocoonset()['metadata']['generation']}", phase)
    wait(f"the reboot is {wanted}", 2 * PATIENCE,
         lambda: tuple(map(case.cocoonset()["status"].get("reboot", {}).get, ("id", "phase"))) == wanted, 0.3)
    case.await_running()


def an_edit_reboots_with_the_files(case):
    one, two = publish_data(case, b"one"), publish_data(case, b"two", "v2")
    seen = functools.partial(shell, case, "cat /note /dev/shm/note /data/file 2> /dev/null || true")
    case.add_node()
    case.apply(cocoonset(agent=agent_of(case.cluster.publish(plain_images.busybox)[0])))
    case.await_running()
    shell(case, "echo disk > /note; echo memory > /dev/shm/note")
    edit_mounts(case, mounting(one), "Completed")
    expect("the files after an added mount", seen(), "disk\none")
    take(case, "with-one")

    shell(case, "echo memory > /dev/shm/note")
    for mounts in (mounting(two, "missing"), mounting(f"{one}-missing")):
        edit_mounts(case, mounts, "Failed")
        case.await_condition("EditNotApplied", "keeps its old mounts")
        expect("the files after a failed edit", seen(), "disk\nmemory\none")

    edit_mounts(case, mounting(two), "Completed")
    expect("the files after another image", seen(), "disk\ntwo")
    roll_back(case, "with-one")
    case.await_running()
    case.await_condition("EditNotApplied", "a snapshot with other mounts")
    expect("the files after a rollback", seen(), "disk\none")
    edit_mounts(case, None, "Completed")
    expect("the files after the removal", seen(), "disk")


def sub_agents_and_claims_have_the_mounts(case):
    case.add_node()
    agent = agent_of(case.cluster.publish(plain_images.busybox)[0], mounts=mounting(publish_data(case, b"shared")))
    template = cocoonset(replicas=1, agent=agent, nodePool=case.pool)
    case.apply(template | {"kind": "CocoonPool", "spec": {"replicas": 1, "template": {"spec": template["spec"]}}},
               template | {"kind": "CocoonClaim", "spec": {"poolRef": {"name": "demo"}}})
    name = wait("the claim", PATIENCE, lambda: json.loads(case.kubectl("get", "cocoonclaim", "demo", "-o=json")).get("status", {}).get("setName"), 1)
    case.kubectl("delete", "cocoonpool", "demo", "--wait=false")
    case.await_running(name)
    expect("their files", [Guest(case, pod).run("cat", "/data/file") for pod in case.pods(name)], ["shared"] * 2)
    case.kubectl("delete", "cocoonclaim", "demo")


def with_link(folder):
    return write_layout(folder, [tar_of(plain_images.busybox_entries()), tar_of([symlink("data", "bin/../run/lock")])])


def a_failed_mount_is_never_ready(case):
    case.add_node()
    case.apply(cocoonset(agent=agent_of(case.cluster.publish(plain_images.busybox)[0], mounts=mounting(publish_data(case, b""), "missing"))))
    case.await_condition("subPath")
    expect("whether a pod was Ready", any(map(is_ready, case.pod_history.versions("demo-0"))), False)
    case.apply(cocoonset("linked", agent=agent_of(case.cluster.publish(with_link)[0], mounts=mounting(publish_data(case, b""), ""))))
    case.await_condition("it leads to /run/lock", name="linked")


if __name__ == "__main__":
    # The last one stops the images' registry.
    run_on_qemu([an_edit_reboots_with_the_files, sub_agents_and_claims_have_the_mounts, a_failed_mount_is_never_ready,
                 four_guests_share_one_copy, keeps_an_open_file_while_its_tag_moves])
