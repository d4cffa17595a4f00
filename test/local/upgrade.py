"""The data of a release's `make up` open with today's. The later STOPS first take over from it."""
import contextlib
import json
import re
import subprocess
import sys
import tempfile

from credential import credential_kept
from e2b_sdks import sandbox_kept, sdk_folder
from machine import REPO
from steps import PATIENCE, apply, await_ready, boot_id, claim, memory_kept, scale_pool, set_of

from old_releases import stops_after
from scenario import expect

NO_HISTORY = 77


def folder_of(version):
    built = subprocess.run([REPO / "hack/previous-release", version], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        print(f"skipped: up-test: {version} is not in git history")
        sys.exit(0)
    built.check_returncode()
    return built.stdout.strip()


def fill_cache(version, wants_e2b=False):
    """With that release's own scripts, since its downloads and their places in the cache may differ from today's."""
    script = "hack/python-client; hack/default-image; hack/kube build; hack/kube helm"
    if wants_e2b:
        script += '; hack/default-image base; hack/e2b-server "$0/server"'
        sdk_folder("python")
    with tempfile.TemporaryDirectory() as scratch:
        subprocess.run(["sh", "-ec", script, scratch], cwd=f"{folder_of(version)}/source", check=True,
                       stdout=subprocess.DEVNULL)


def _expect_programs(m, folder, runtime):
    m.run(f"for name in vk-cocoon cocoon-operator; do cmp {folder}/$name {m.data}/bin/$name || exit; done; cmp {folder}/{runtime} {m.data}/bin/cocoon-qemu")


def _up_with(m, version, settings=""):
    old = m.folder / "old"
    m.run(f"cp -a {folder_of(version)}/source {old}; make -C {old} up VARIANT=release {settings}")
    _expect_programs(m, old / "build/release", "cocoon-qemu" if stops_after(version) else "cocoon-qemu-static")
    m.run(f"rm -r {old}")


def _install(m, version, settings=""):
    m.run("make down DELETE_DATA=1")
    _up_with(m, version, settings)


def _upgrade(m, running):
    m.run("make up")
    _expect_programs(m, m.build, "cocoon-qemu-static")
    m.shell(f"kubectl exec {running} -- true; make down; make up")  # with a collection of the registry


def _upgrade_from(m, version, running):
    for stop in stops_after(version):
        _up_with(m, stop)
    _upgrade(m, running)


@contextlib.contextmanager
def _guests_kept(m):
    """A running guest, whose pod it yields, a paused one and a named snapshot. Afterwards the pool must refill."""
    running, paused = claim(m), claim(m, "paused")
    m.shell(f"""kubectl exec {running} -- sh -c 'echo in the snapshot > /dev/shm/mark'
                kubectl cocoon snapshot {set_of(running)} named --wait""")
    with memory_kept(m, running, paused):
        m.shell(f"kubectl cocoon suspend {set_of(paused)} --wait")
        yield running
        m.shell(f"kubectl cocoon wake {set_of(paused)} --wait; kubectl cocoon fork named fork --wait")
    expect("the fork's memory", m.shell("kubectl exec fork-0 -- cat /dev/shm/mark"), "in the snapshot")
    scale_pool(m, 1)
    m.shell("make up; kubectl cocoon claim python -- true")
    expect("the pool's sets that came from a snapshot", "python-boot-" in m.shell(
        "kubectl get cocoonsets -l cocoonset.cocoonstack.io/pool-name -o jsonpath='{..spec.fromSnapshot}'"), True)
    m.shell("kubectl delete cocoonset/fork cocoonclaim/paused cocoonsnapshot/named")


def from_0_4(m):
    """a running, a paused and a named snapshot's guest of 0.4.0's make up have their memory after today's"""
    _install(m, "0.4.0")
    with _guests_kept(m) as running:
        _upgrade_from(m, "0.4.0", running)
    with credential_kept(m, claim(m, "new")):  # the guests of 0.4.0 cannot install the CA
        m.run("make up")
    m.shell("kubectl delete cocoonclaim/new")


def from_0_5(m):
    """the guests, a named snapshot, a credential and an E2B sandbox of 0.5.0's make up work after today's"""
    _install(m, "0.5.0", "E2B=1")
    with _guests_kept(m) as running, credential_kept(m, running), sandbox_kept(m):
        _upgrade_from(m, "0.5.0", running)


def _shares_its_bases(m, pod):
    """Whether the pod's QEMU maps a memory base, and whether it has an overlay open."""
    vm = m.get(f"pod {pod}")["metadata"]["annotations"]["vm.cocoonstack.io/name"]
    [pid] = [pid for words, pid in m.processes().items() if f"guest={vm}" in words]
    return "/memory-ranges" in m.run(f"cat /proc/{pid}/maps"), "cow.qcow2" in m.run(f"ls -l /proc/{pid}/fd")


@contextlib.contextmanager
def _overlay_kept(m, pod):
    """The guest has changed both its mapped memory and its overlay. Afterwards it is forked."""
    def checksums(pod):  # from the disk, not from the page cache
        return m.shell(f"kubectl exec {pod} -- sh -c 'sync; echo 3 > /proc/sys/vm/drop_caches; sha256sum /data /dev/shm/data'")

    expect("mapped memory, and an overlay", _shares_its_bases(m, pod), (True, True))
    m.shell(f"kubectl exec {pod} -- sh -c 'head -c 16M /dev/urandom > /data; head -c 16M /dev/urandom > /dev/shm/data'")
    before = boot_id(m, pod), checksums(pod)
    yield
    m.shell(f"kubectl cocoon fork {set_of(pod)} of-overlay --wait")
    expect("the boot id and checksums", (boot_id(m, pod), checksums(pod)), before)
    expect("the fork's checksums", checksums("of-overlay-0"), before[1])
    m.shell("kubectl delete cocoonset/of-overlay")


@contextlib.contextmanager
def _local_capture_kept(m, pod):
    """The source changes after the capture, so a second capture would give the fork another mark."""
    m.shell(f"kubectl exec {pod} -- sh -c 'echo in the capture > /dev/shm/captured'")
    m.shell("kubectl create -f -", stdin=json.dumps({
        "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSnapshot",
        "metadata": {"name": "local", "annotations": {"client.cocoonstack.io/for-fork": "true"}},
        "spec": {"source": {"kind": "CocoonSet", "name": set_of(pod)}, "allowLocalCapture": True}}))
    m.shell(f"kubectl wait cocoonsnapshot/local --for=jsonpath={{.status.localCapture.id}} --timeout={PATIENCE}s")
    m.shell(f"kubectl exec {pod} -- sh -c 'echo later > /dev/shm/captured'")
    status = m.get("cocoonsnapshot local")["status"]
    expect("the capture's phase, and a request for its upload", (status["phase"], status["localCapture"].get("uploadRequested", False)),
           ("Pending", False))
    yield
    apply(m, "CocoonSet", "of-capture", {**status["forkTemplate"]["spec"], "fromSnapshot": "local"})
    await_ready(m, "of-capture")
    expect("the fork's mark", m.shell("kubectl exec of-capture-0 -- cat /dev/shm/captured"), "in the capture")
    m.shell("kubectl delete cocoonset/of-capture cocoonsnapshot/local")


@contextlib.contextmanager
def _build_kept(m):
    """Each client is that of the present installation. The build's command must still run in a sandbox."""
    def python(script):
        """Returns the last line, which follows the client's log."""
        return m.shell("python3 -", stdin=f"from cocoon_sandbox import build, create\n{script}").splitlines()[-1]

    context, image = m.folder / "context", _pool_image(m)
    context.mkdir()
    (context / "Dockerfile").write_text(f"FROM {image}\nENV KEPT=variable\nWORKDIR /app\nCOPY file .\nRUN cp file built\n")
    (context / "file").write_text("content\n")
    snapshot = python(f"print(build('{context}', memory='512Mi', command='echo $$ > /app/pid; exec sleep 99999', ready='test -s /app/pid'))")
    yield
    script = "echo $PWD $KEPT $(cat built /proc/$(cat pid)/comm)"
    expect("a sandbox from the earlier build", python(f"""with create(snapshot="{snapshot}", timeout={PATIENCE}) as box:
    output = box.shell({script!r}, check=True).text
print(output.strip())"""), "/app variable content sleep")
    m.shell(f"kubectl delete cocoonsnapshot {snapshot}")


def from_0_6(m):
    """the guests, one of them mapped and on an overlay, a local capture and a build of 0.6.0's make up work after today's"""
    _install(m, "0.6.0")
    # The capture is taken last and used first, because it is uploaded when it is ten minutes old.
    with _build_kept(m), _guests_kept(m) as running, _overlay_kept(m, running), _local_capture_kept(m, running):
        # On Ubuntu, only a new installation goes into the Debian 13 root.
        m.run(r"printf 'ID=ubuntu\nVERSION_ID=24.04\n' > /run/ubuntu; mount --bind /run/ubuntu /etc/os-release")
        _upgrade_from(m, "0.6.0", running)
        m.run("umount /etc/os-release")


@contextlib.contextmanager
def _reboot_kept(m):
    """The release has rebooted a guest with a larger disk. The state from before stays usable, and the guest reboots again."""
    def state(pod):
        return m.shell(f"kubectl exec {pod} -- sh -c 'cat /note; stat -fc %b /'").split()

    pod = claim(m, "rebooted")
    m.shell(f"kubectl exec {pod} -- sh -c 'echo kept > /note; echo before the reboot > /dev/shm/earlier'")
    small, snapshots = state(pod), set(m.shell("kubectl get cocoonsnapshots -o name").split())
    m.shell(f"kubectl cocoon reboot {set_of(pod)} --storage 12Gi --timeout={PATIENCE}s")
    [earlier] = set(m.shell("kubectl get cocoonsnapshots -o name").split()) - snapshots
    grown, first = state(pod), boot_id(m, pod)
    expect("its file, and a larger disk", (grown[0], int(grown[1]) > int(small[1])), ("kept", True))
    with memory_kept(m, pod):
        yield
    m.shell(f"kubectl cocoon reboot {set_of(pod)} --timeout={PATIENCE}s")
    expect("its file and disk after another boot", (state(pod), boot_id(m, pod) != first), (grown, True))
    m.shell(f"kubectl delete cocoonclaim/rebooted; kubectl cocoon fork {earlier.partition('/')[2]} earlier --wait")
    expect("the memory from before the first reboot", m.shell("kubectl exec earlier-0 -- cat /dev/shm/earlier"), "before the reboot")
    m.shell("kubectl delete cocoonset/earlier")


def from_0_7(m):
    """the guests, one of them rebooted, a named snapshot and a build of 0.7.0's make up work after today's"""
    _install(m, "0.7.0")
    with _build_kept(m), _guests_kept(m) as running, _reboot_kept(m):
        _upgrade_from(m, "0.7.0", running)


def _pool_image(m):
    return m.get("cocoonpool python")["spec"]["template"]["spec"]["agent"]["image"]


@contextlib.contextmanager
def _mount_kept(m):
    """The guest is paused. Its tag moves after the upgrade, and it keeps its content through a resume and a reboot."""
    def load(text):
        (folder / "file").write_text(text)
        m.shell(f"kubectl cocoon image load {folder} data:v1")

    (folder := m.folder / "mounted").mkdir()
    load("first")
    apply(m, "CocoonSet", "mounting", {"agent": {
        "mode": "run", "image": _pool_image(m), "resources": {"limits": {"memory": "512Mi"}},
        "mounts": [{"image": "data:v1", "mountPath": "/data"}]}})
    await_ready(m, "mounting")
    with memory_kept(m, "mounting-0"):
        m.shell("kubectl cocoon suspend mounting --wait")
        yield
        load("second")
        m.shell("kubectl cocoon wake mounting --wait")
    expect("the mounted file", m.shell("kubectl exec mounting-0 -- cat /data/file"), "first")
    m.shell(f"kubectl cocoon reboot mounting --timeout={PATIENCE}s")
    expect("the mounted file after a reboot", m.shell("kubectl exec mounting-0 -- cat /data/file"), "first")
    m.shell("kubectl delete cocoonset/mounting")


@contextlib.contextmanager
def _steps_kept(m):
    """The first step is slow enough to be kept. Today's builds have other keys, so the step is opened by its name."""
    (context := m.folder / "steps").mkdir()
    (context / "Dockerfile").write_text(f"FROM {_pool_image(m)}\nRUN sleep 15; echo kept > /first\nRUN true\n")
    m.shell("python3 -", stdin=f'from cocoon_sandbox import build\nbuild("{context}", memory="512Mi")')
    step = re.search(r"/(step-\S+)", m.shell("kubectl get cocoonsnapshots -l build.cocoonstack.io/step -o name"))[1]
    yield
    m.shell(f"kubectl cocoon fork {step} of-step --wait")
    expect("the kept step's file", m.shell("kubectl exec of-step-0 -- cat /first"), "kept")
    m.shell("kubectl delete cocoonset/of-step; kubectl delete cocoonsnapshots -l build.cocoonstack.io/step")


def from_0_8(m):
    """the guests, one of them with a mount, a named snapshot and the kept build steps of 0.8.0's make up work after today's"""
    _install(m, "0.8.0")
    with _steps_kept(m), _mount_kept(m), _guests_kept(m) as running:
        _upgrade(m, running)
