#!/usr/bin/env python3
"""`kubectl cocoon image` with real skopeo and a real registry. Docker and Podman are scripts. Words choose cases."""
import gzip
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, expect, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from oci_layout import copy, entry, tar_of, unpacked_files, write_layout  # noqa: E402
from tenants import TenantCluster  # noqa: E402
from test_images import Scene  # noqa: E402


class Administrator:
    def __init__(self, case):
        self.cluster, self.dir = case.cluster, pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
        (self.dir / "tmp").mkdir()
        for tool in ("skopeo", "gzip"):
            (self.dir / tool).symlink_to(shutil.which(tool))

    def image(self, *words, code=0, folder=None):
        env = dict(self.cluster.env, OCI_REGISTRY=self.cluster.oci_registry, PATH=self.dir, TMPDIR=self.dir / "tmp")
        done = subprocess.run([(folder or self.cluster.build) / "kubectl-cocoon", "image", *words], env=env, cwd=self.dir,
                              capture_output=True, text=True, check=False)
        expect(f"exit status of {words}: {done.stderr}", done.returncode, code)
        expect("temporary files", os.listdir(self.dir / "tmp"), [])
        expect("output of a failure", bool(code and done.stdout), False)
        return done.stderr if code else done.stdout.replace(self.cluster.oci_registry + "/", "").split()

    def build(self, file, kind="docker-archive", name="", **options):
        """Each call makes another image."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.dir))
        write_layout(folder, [tar_of([entry("unique", bytes(folder))])], **options)
        copy(f"oci:{folder}:latest", f"{kind}:{folder}/result{name and ':' + name}")
        return (folder / "result").replace(self.dir / file)

    def install_engine(self, program, name):
        (self.dir / program).write_text(f"""#!/bin/sh
case "$*" in
version | "image inspect -- {name}") ;;
"save -o $3 -- {name}") /bin/cp {self.build(program + '.tar')} "$3" ;;
*) echo No such image >&2; exit 1 ;;
esac""")
        (self.dir / program).chmod(0o755)


def sources(case):
    admin = Administrator(case)
    admin.install_engine("docker", "web:latest")
    admin.install_engine("podman", "localhost/team/api:2")
    (admin.dir / "web").mkdir()
    (admin.dir / "packed.tar.gz").write_bytes(gzip.compress(admin.build("plain").read_bytes()))
    for words, name in ((["web"], "namespaces/default/web:latest"), (["localhost/team/api:2", "-n", "a"], "namespaces/a/team/api:2"),
                        ([admin.build("a b:c.tar", name="app:dev")], "namespaces/default/app:dev"),
                        (["packed.tar.gz", "--shared"], "shared/packed:latest"),
                        ([admin.build("oci.tar", "oci-archive"), "other:1"], "namespaces/default/other:1"),
                        ([admin.build("layout", "oci"), f"{case.cluster.oci_registry}/full"], "full:latest")):
        [loaded] = admin.image("load", *words)
        expect("name", loaded.split("@")[0], name)
        copy(f"docker://{case.cluster.oci_registry}/{name.split(':')[0]}@{loaded.split('@')[1]}", f"dir:{admin.dir}/back")
    expect_in("an unknown image", "docker: No such image", admin.image("load", "absent", code=3))
    expect("a warning about engines that respond", "warning" in admin.image("load", "absent", code=3), False)
    (admin.dir / "docker").write_text("#!/bin/sh\nexit 1\n")
    expect_in("without the daemon", "docker does not respond", admin.image("load", "web", code=3))
    expect_in("arm64", "--platform", admin.image("load", admin.build("arm", architecture="arm64"), code=1))
    expect_in("standard input", "pipe", admin.image("load", "-", code=1))
    expect_in("no archive", "expected one image", admin.image("load", "docker", code=1))
    expect_in("a reserved name in the archive", "reserved",
              admin.image("load", admin.build("vm.tar", name="vk-a-b-0:hibernate"), code=1))
    for name in ("prepared-images:x", "a/prepared-images", "vk-a-b-0", "a/../vk-a", "App", "a.example/b", "a@sha256:1"):
        expect_in(name, "after the source", admin.image("load", "plain", name, code=1))
    for words in ([], ["load"], ["unused", "x"], ["load", "plain", "--dry-run"], ["load", "plain", "--shared", "-na"]):
        admin.image(*words, code=2)
    (admin.dir / "skopeo").unlink()
    expect_in("without skopeo", "skopeo is not installed", admin.image("load", "plain", code=1))


def directories(case):
    admin, names = Administrator(case), ["sub/" + "n" * 200, "sub/é", "tool"]
    for folder, order, mode in (("data", names, 0o600), ("other", names[::-1], 0o664)):
        (admin.dir / folder / "sub").mkdir(0o700, parents=True)
        for name in order:
            (admin.dir / folder / name).write_text(name)
            (admin.dir / folder / name).chmod(mode | (0o4100 if name == "tool" else 0))
            os.utime(admin.dir / folder / name, (mode, mode))
        (admin.dir / folder / "outside").symlink_to(admin.dir)
    [loaded] = admin.image("load", "data", "data:v1")
    expect("the same files elsewhere", admin.image("load", "./other", "data:v1"), [loaded])
    copy(f"docker://{case.cluster.oci_registry}/namespaces/default/data:v1", f"oci:{admin.dir}/back:latest")
    expect("modes and owners", {name: (file.mode, file.uid, file.gid) for name, file in unpacked_files(admin.dir / "back").items()},
           {name: (mode, 0, 0) for name, mode in {"/": 0o40755, "/sub": 0o40755, "/tool": 0o100755, "/outside": 0o120777,
                                                  f"/{names[0]}": 0o100644, f"/{names[1]}": 0o100644}.items()})
    (admin.dir / "other/tool").write_text("TOOL")
    expect("other content has that digest", admin.image("load", "other/", "data:v1") == [loaded], False)

    (admin.dir / "other/Dockerfile").touch()
    expect_in("a build's directory", "write ./other", admin.image("load", "other", "data:v1", code=3))
    admin.install_engine("docker", "data:latest")
    expect("an engine's image comes first", admin.image("load", "data", "data:v1") == [loaded], False)

    def sparse(path):
        path.touch()
        os.truncate(path, 64 << 30)
    for name, make, words in (("empty", lambda _: None, "is empty"), ("pipe", os.mkfifo, "not a file, directory or symbolic link"),
                              (".wh.a", pathlib.Path.touch, "rename it"), ("large", sparse, "at most 68719476736 bytes"),
                              ("deep", lambda path: path.joinpath(*"a" * 128).mkdir(parents=True), "at most 128 levels")):
        (admin.dir / name).mkdir()
        make(admin.dir / name / name)
        expect_in(name, words, admin.image("load", f"./{name}", "data:v1", code=1))


def unused(case):
    admin, scene, registry, tags = Administrator(case), Scene(case), f"docker://{case.cluster.oci_registry}", {}

    def own_unused():  # the cases share the registry
        return [tag for tag in admin.image("unused") if tag in tags.values()]
    for name in ("running", "paused", "golden", "deleted"):
        admin.image("load", admin.build(name), "-n", case.namespace)
        tags[name] = "prepared-images:plain-" + scene.boot(name, name).split(":")[1]
        case.edit(name, snapshotPolicy="never")
    case.suspend("paused")
    case.suspend("golden")
    copy(f"{registry}/{case.vm_name('golden-0')}:hibernate", f"{registry}/shared/base:v1")
    for tag in ("v1", "v2"):
        expect_in("over a snapshot", "holds a snapshot", admin.image("load", "running", f"base:{tag}", "--shared", code=1))
    expect("while all are used", own_unused(), [])
    for name in ("golden", "deleted"):
        case.delete(name=name)
        case.await_deleted(name)
    expect("after two deletions", own_unused(), [tags["deleted"]])
    expect_in("as a tenant", "Forbidden", admin.image("unused", f"--kubeconfig={scene.user.kubeconfig}", code=1))

    scene.node.vk.kill()
    erase = ("patch", "pod/running-0", "--subresource=status", "--type=json", "-p",
             '[{"op": "replace", "path": "/status/containerStatuses/0/imageID", "value": ""}]')
    expect("a tenant may write imageID", scene.user.api.call(
        "PUT", f"/api/v1/namespaces/{case.namespace}/pods/running-0/status", case.pods()["running-0"])[0], 403)
    case.kubectl(*erase)
    expect_in("the status that 0.4.0 writes", "does not report its image", admin.image("unused", code=1))
    scene.node.vk.start()
    wait("the image is reported", PATIENCE, lambda: case.pods()["running-0"]["status"]["containerStatuses"][0]["imageID"])
    expect("after the upgrade", own_unused(), [tags["deleted"]])


def unused_data(case):
    admin, scene, tags = Administrator(case), Scene(case, COCOON_SIM_PROFILE="cocoon-qemu"), {}
    root = scene.publish("root")
    for name in ("running", "paused", "deleted"):
        scene.boot(name, root, mounts=[{"image": scene.publish(name), "mountPath": "/data"}])
        tags[name] = scene.node.vms()[case.vm_name(f"{name}-0")]["config"]["mounts"][0]["prepared"]
        case.edit(name, snapshotPolicy="never", hibernatePolicy="release")
    case.suspend("paused")
    wait("the paused guest has no pod", PATIENCE, lambda: "paused-0" not in case.pods())
    expect("while all are used", set(admin.image("unused")) & set(tags.values()), set())
    case.delete(name="deleted")
    case.await_deleted("deleted")
    expect("after a deletion", set(admin.image("unused")) & set(tags.values()), {tags["deleted"]})


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([sources, directories, unused_data], alone=[unused], cluster_class=TenantCluster))
