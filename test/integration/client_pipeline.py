"""A pipeline with labelled attempts is killed, and a second process cleans up after it. For simulated and real guests."""
import json
import signal
import sys

from client_cases import PATIENCE, expect, wait
from cocoon_sandbox import sandboxes

ATTEMPTS = 20
# Each way to get a sandbox. One attempt is paused, and the last is a claim that is still waiting for a guest.
PIPELINE = f"""
import json, sys
from cocoon_sandbox import claim, create

run = {{"run": "17"}}
first = create(name="first", labels={{**run, "attempt": 0}}, **json.loads(sys.argv[1]))
first.write("/work", "clean")
clean = first.snapshot("clean", labels=run)
forks = first.fork({ATTEMPTS - 4}, name="try", labels=run)
forks[2].write("/work", "broken")
forks[3].pause()
create(snapshot=clean, name="copy", labels=run)
claim("pool", name="claimed", labels=run)
claim("stuck", name="waiting", labels=run, timeout=None)
"""
CLEANER = """
from cocoon_sandbox import delete_snapshot, sandboxes, snapshots

found = {box.name: box for box in sandboxes(labels={"run": "17"})}
print("found", len(found), "attempts; not running:", *[f"{name} ({box.summary.state})" for name, box in found.items() if box.summary.state != "Running"])
box, (clean,) = found["try-3"], snapshots(labels="run=17")
before = box.read("/work").decode()
box.restore(clean)
print(box.name, "is a fork of", box.summary.source, "and was", before, "and is", box.read("/work").decode())
for box in found.values():
    box.delete()
print("deleted the snapshot:", delete_snapshot(clean))
"""


def remains(case):
    """What the cluster, the case's hosts and the registry have of the namespace."""
    objects = case.kubectl("get", "cocoonclaims,cocoonsets,cocoonsnapshots,cocoonhibernations,pods,services", "-o=name").split()
    on_hosts = [path.name for node in case.nodes for pattern in ("run/*/*/", "snapshot/localfile/*/*") for path in node.root.glob(pattern)]
    tags = {repository: tags for repository, tags in case.cluster.tags().items() if case.namespace in repository}
    return {"objects": objects, "hosts": on_hosts, "tags": tags}


def kill_and_clean_up(case, user, pool, options):
    """`pool` is the manifest of a pool without warm guests, and `options` are arguments of create()."""
    stuck = json.loads(json.dumps(pool))
    stuck["metadata"]["name"], stuck["spec"]["template"]["spec"]["nodePool"] = "stuck", "no-hosts"
    case.apply(pool, stuck)
    pipeline = user.spawn(sys.executable, "-c", PIPELINE, json.dumps(options))
    wait("the last attempt has begun", 10 * PATIENCE,
         lambda: pipeline.poll() is not None or any(claim["metadata"]["name"] == "waiting" for claim in user.claims()), 0.5)
    pipeline.kill()
    errors = pipeline.communicate()[1]
    expect(f"the end of the pipeline, which said {errors!r}", pipeline.returncode, -signal.SIGKILL)
    before = remains(case)
    expect("there is something to delete in each place", all(before.values()), True)

    case.watch.going_back.add(case.vm_name("try-3-0"))
    status, output, errors = user.run(sys.executable, "-c", CLEANER)
    print("".join(f"     {line}\n" for line in output.splitlines()), end="")
    expect(f"the second process, which said {errors!r}", (status, output.splitlines()[0].partition(";")[0], output.splitlines()[1:]), (
        0, f"found {ATTEMPTS} attempts", ["try-3 is a fork of first and was broken and is clean", "deleted the snapshot: True"]))
    expect("the list", sandboxes(labels="run", **user.access), [])
    wait("nothing is left", 3 * PATIENCE, lambda: expect("what is left", remains(case), {"objects": [], "hosts": [], "tags": {}}) or True, 1)
    print(f"     before: {len(before['objects'])} objects, {len(before['hosts'])} entries on the host, "
          f"{sum(map(len, before['tags'].values()))} tags; after: none", flush=True)
