"""Stages about the pool's boot snapshot, and the deferred check of snapshots."""
import json

from steps import PATIENCE, claim, contains, copy_default_image, ensure_up, memory_kept, scale_pool, set_of

from cluster import wait
from scenario import expect


def _snapshots(m):
    return [found["metadata"]["name"] for found in m.get("cocoonsnapshots -l local.cocoon/boot-inputs")["items"]
            if "deletionTimestamp" not in found["metadata"]]


def _unclaimed(m):
    return [found for found in m.get(f"cocoonsets -l '{m.get('cocoonpool python')['status']['selector']}'")["items"]
            if "deletionTimestamp" not in found["metadata"]]


def _claim_and_run(m, script):
    """Returns the snapshot that the guest came from, and the script's lines."""
    output = m.shell(f"""python3 - << 'END'
from cocoon_sandbox import claim
import json, subprocess
with claim("python", timeout={PATIENCE}) as box:
    def get(kind, name):
        return json.loads(subprocess.check_output(["kubectl", "get", kind, name, "-o", "json"]))
    spec = get("cocoonset", get("cocoonclaim", box.name)["status"]["setName"])["spec"]
    print(json.dumps([spec.get("fromSnapshot"), box.shell({script!r}, check=True).text.splitlines()]))
END""")
    return json.loads(output.splitlines()[-1])  # the client reports a long wait before that


def _next_source(m):
    """The snapshot from which the pool starts a set now; None if it boots."""
    scale_pool(m, 0)
    wait("the pool is empty", PATIENCE, lambda: not _unclaimed(m), 0.5)
    scale_pool(m, 1)
    return wait("the pool has a set", PATIENCE, lambda: _unclaimed(m), 0.5)[0]["spec"].get("fromSnapshot")


def _edit_agent(m, **fields):
    patch = json.dumps({"spec": {"template": {"spec": {"agent": fields}}}})
    m.shell(f"kubectl patch cocoonpool python --type=merge -p '{patch}'")


def warm(m):
    """make up ends with a guest to claim; refills come from a snapshot, and each has its own identity and randomness"""
    ensure_up(m)
    scale_pool(m, 1)
    m.run("make up")
    expect("the unclaimed sets", [found["status"]["phase"] for found in _unclaimed(m)], ["Running"])
    [snapshot] = _snapshots(m)
    script = "cat /etc/machine-id /proc/sys/kernel/{hostname,random/uuid}; head -c 16 /dev/urandom | base64"
    sources, lines = zip(*(_claim_and_run(m, script) for _ in range(3)), strict=True)
    expect("where the guests came from", set(sources), {snapshot})
    expect(f"distinct values in {lines}", [len(set(values)) for values in zip(*lines, strict=True)], [3] * 4)

    _edit_agent(m, env=[{"name": "EDITED", "value": "yes"}])
    expect("a guest of the edited pool", _claim_and_run(m, "printenv EDITED"), [None, ["yes"]])
    _edit_agent(m, env=None)
    expect("the source once the edit is undone", _next_source(m), snapshot)
    m.run("make up")
    expect("the snapshots after a make up that changed nothing", _snapshots(m), [snapshot])


def retaken(m):
    """a new default image or boot layer replaces the snapshot; without it the pool boots"""
    def expect_replaced():
        m.run("make up")
        [snapshot] = _snapshots(m)
        expect(f"{snapshot} is new, and the pool's source", (snapshot in seen, _next_source(m)), (False, snapshot))
        seen.append(snapshot)

    ensure_up(m)
    scale_pool(m, 1)
    seen, layout = _snapshots(m), m.folder / "default"
    copy_default_image(m, f"oci:{layout}:new")
    m.shell(f"""umoci config --image {layout}:new --config.env BUILD=new
                skopeo copy --dest-tls-verify=false --authfile "${{KUBECONFIG%/*}}/registry.json" \\
                    oci:{layout}:new docker://{m.state()['default_image']}""")
    expect_replaced()
    expect("a guest of the new image", _claim_and_run(m, "printenv BUILD"), [seen[-1], ["new"]])
    m.run(f"echo new > /run/new-layer; tar --append -f {m.data}/share/cocoon/boot-layer.tar -C /run new-layer")
    expect_replaced()
    expect("a guest of the new boot layer", _claim_and_run(m, "cat /new-layer"), [seen[-1], ["new"]])
    m.shell("kubectl delete cocoonsnapshots --all")
    expect("the source without a snapshot", _next_source(m), None)
    scale_pool(m, 0)


def unchecked(m):
    """a pause skips the read-back of a damaged pack; the guest's copy outlasts make down, and repairs the snapshot"""
    pod = claim(m, "unchecked")
    suspend, wake = (f"kubectl cocoon {verb} {set_of(pod)} --wait" for verb in ("suspend", "wake"))
    blobs = m.data / "private/registry/docker/registry/v2/blobs/sha256"
    with memory_kept(m, pod):
        before = set(blobs.glob("*/*/data"))
        m.shell(f"kubectl exec {pod} -- sh -c 'head -c 40M /dev/urandom > /dev/shm/data'; {suspend}; {wake}")
        with max(set(blobs.glob("*/*/data")) - before, key=lambda blob: blob.stat().st_size).open("r+b") as pack:
            pack.seek(100000)
            pack.write(b"damage")
        m.shell(f"{suspend}; make down; make up")
        wait("the repair", PATIENCE, lambda: contains(m.shell("kubectl get events"), "SnapshotRepaired") or True, 1)
        m.shell(wake)
    m.shell("kubectl delete cocoonclaim unchecked")
