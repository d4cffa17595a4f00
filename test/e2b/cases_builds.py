"""E2B's templates: builds, their limits, and who can make a snapshot count as one."""
import contextlib
import json
import os
import random
import subprocess
import uuid
from urllib.parse import urlsplit

import cocoon_sandbox
import e2b
import harness
from cases_build_client import SNAPSHOT_WRITER, access_of, folder_with, live, snapshot_by
from cases_envd import in_background, raised
from checks import create, expect_response, own_replica, with_limits
from cocoon_sandbox.integrations.e2b import build_plan, build_rules, build_store, options
from cocoon_sandbox.integrations.e2b.errors import Refusal

import cases_restrictions
import lab_dns as dns
from case_runner import Skipped
from cases import PATIENCE, expect, expect_in
from claims import claims_of, cocoonpool, pools_of
from cluster import IMAGE, TOOLBOX_IMAGE, wait
from guest_search import places
from plain_images import busybox
from tenants import account_with_rules
from test_claims import grant_secrets

HASH = "a" * 64


def allow(case, text=None, **allowed):
    case.kubectl("annotate", "--overwrite", "cocoonpool", "base", f"{build_rules.ANNOTATION}={text or json.dumps(allowed)}")


def start(case, **arguments):
    tenant = harness.start(case, **{"replicas": 0, **arguments})
    allow(case, images=[TOOLBOX_IMAGE], maxCpuCount=1)
    return tenant


def template(folder=None):
    """A simulated guest cannot change its user."""
    return e2b.Template(file_context_path=folder).from_base_image().set_user("0")


def build(tenant, steps, name="app", **more):
    return e2b.Template.build(steps, name, **{"cpu_count": 1, "memory_mb": 512, **tenant.options, **more})


def output(tenant, name, script):
    with create(tenant, name) as sandbox:
        return sandbox.commands.run(script).stdout


def builders(case):
    """All that have existed."""
    return {frame["object"]["metadata"]["name"] for frame in list(case.set_history.frames)
            if frame["object"]["metadata"]["name"].startswith("build-")}


def expect_no_guests(case):
    wait("no pod is left", PATIENCE, lambda: not case.pods())
    expect("claims", live(case, claims_of(case)), [])


def requested(tenant, **body):
    made = json.loads(expect_response(tenant.rest("POST", "/v3/templates", {"name": "app", **body}), 202).text)
    return f"/templates/{made['templateID']}", f"/templates/{made['templateID']}/builds/{made['buildID']}"


def outcome(tenant, path, replica=None):
    def ended():
        response = (replica or tenant.server).request("GET", f"{path}/status", {"X-API-Key": tenant.key})
        status = json.loads(expect_response(response, 200).text)
        return status["status"] in ("ready", "error") and status
    return wait("the end of the build", 2 * PATIENCE, ended)


def builds_need_permission(case):
    tenant = harness.Tenant(case)

    def refused(status, words, **body):
        expect_response(tenant.rest("POST", "/v3/templates", {"name": "app", **body}), status, words)
    refused(403, "does not allow builds")
    for name, agent in (("base", {}), ("other", {"image": "example.com/private:1"})):
        case.apply(cocoonpool(case, name, {"agent": agent}, replicas=0))
    refused(403, "does not allow builds")
    account = f"system:serviceaccount:{case.namespace}:e2b-key-default"
    review = case.api.must("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": {
        "user": account, "resourceAttributes": {"namespace": case.namespace, "group": "cocoonset.cocoonstack.io",
                                                "resource": "cocoonpools", "verb": "patch"}}})
    expect("a key may allow itself", review["status"]["allowed"], False)
    for text in ("true", '{"images": "docker.io/"}', '{"maxCpus": 1}'):
        allow(case, text)
        refused(403, "is not valid")
    allow(case, images=["docker.io/library/"], maxCpuCount=2, maxMemoryMB=1024)
    refused(403, "at most 2 CPUs", cpuCount=3)
    refused(403, "1024 MiB", memoryMB=1025)
    refused(400, "minFreeDiskMb", minFreeDiskMb=1)
    refused(400, "name of a CocoonPool", name="Other:v1")
    refused(400, "name is not valid", name="../a")
    refused(400, "at most 64", tags=[f"v{number}" for number in range(65)])
    refused(400, "at most 64", name="app:more", tags=[f"v{number}" for number in range(64)])
    copy = {"type": "COPY", "args": ["a", "/a"], "filesHash": HASH}
    for body, status, words in (
            ({"fromImage": "example.com/private:1"}, 403, "and so not"), ({"fromTemplate": "other"}, 403, "and so not"),
            ({"fromImage": "python", "fromImageRegistry": {"password": "a"}}, 400, "registry login"),
            ({"fromImage": "python", "steps": [{"type": "MOUNT"}]}, 400, "step 1: MOUNT"),
            ({"fromImage": "python", "steps": [copy]}, 400, "not uploaded"), ({"fromTemplate": "none"}, 404, "not exist"),
            ({"fromImage": "python", "steps": [{"type": "RUN", "args": [":"]}] * 501}, 400, "at most 500"),
            ({"fromImage": "python", "startCmd": "a" * (128 << 10)}, 413, "exceed")):
        path = requested(tenant)[1]
        expect_response(tenant.rest("POST", path, body), status, words)
        expect_in("its status", words, outcome(tenant, path)["reason"]["message"])
    path = requested(tenant, cpuCount=2)[1]
    allow(case, maxCpuCount=1)
    expect_response(tenant.rest("POST", path, {"fromTemplate": "base"}), 403, "at most 1 CPUs")
    expect("builders and pods that have existed", (builders(case), case.pod_history.frames), (set(), []))


def images_and_steps_are_checked(case):
    allowed = build_rules.Allowed(images=["docker.io/library/", "example.com/team/app", "example.com:5000/one:1"])
    rules = build_rules.Rules(cocoonpool(case), allowed)
    for given, name in (("python:3.12", "docker.io/library/python:3.12"), ("docker.io/node", "docker.io/library/node"),
                        ("example.com/team/app:2",) * 2, ("example.com:5000/one:1",) * 2, (IMAGE, IMAGE)):
        expect(given, rules.image(given), name)
    for given in ("someone/python", "example.com/team/app2", "example.com/team/app/b", "example.com:5000/one:2",
                  "docker.io.example.com/library/a", "docker.io/library/../a/b", "https://docker.io/library/a",
                  "docker.io/library/a\n", "docker.io/library/%2e%2e/a", "localhost/library/a", "docker.io@a/library/b"):
        raised(Refusal, "", rules.image, given)
    accepting = build_rules.Rules(cocoonpool(case, template={"fromSnapshot": "a", "acceptMissingPolicies": True}), allowed)
    spec = accepting.spec(accepting.size(None, None).model_copy(update={"image": IMAGE}))
    expect("what a pool says about its own snapshot", spec.keys() & {"fromSnapshot", "acceptMissingPolicies"}, set())

    def copying(**fields):
        plan = {"fromImage": "a", "steps": [{"type": "COPY", "args": ["a", "b", "", ""], "filesHash": HASH, **fields}]}
        return build_plan.steps_of(options.parse(build_plan.Plan, json.dumps(plan).encode()), True)
    expect("a step with the options of its archive", copying(resolveSymlinks=True, gzip=False), copying())

    chance, accepted = random.Random(1), 0
    body = json.dumps({"fromImage": "a", "startCmd": "a", "steps": [
        {"type": kind, "args": words, "filesHash": HASH} for kind, words in (
            ("RUN", ["a", "b"]), ("ENV", ["A", "$B"]), ("USER", ["a"]), ("WORKDIR", ["a"]), ("COPY", ["a*", "b", "c", "0755"]))]})
    scripts = []
    for _ in range(1500):
        position = chance.randrange(len(body))
        part = chance.choice(["", "'", '\\"', "\\n", "$(", "`", "\\\\", "\\u0000", "\\ud800", "null", "[]", "../", "é", "}"])
        with contextlib.suppress(Refusal):
            plan = options.parse(build_plan.Plan, (body[:position] + part + body[position + chance.randrange(3):]).encode())
            scripts.append(build_plan.steps.script(build_plan.steps_of(plan, True)))
            accepted += 1
    expect("some are accepted, and some refused", 0 < accepted < 1500, True)
    subprocess.run(["sh", "-n"], input=b"".join(scripts), check=True)  # reads them, and runs nothing


def templates_are_built_and_reused(case):
    tenant, log = start(case), []
    folder = folder_with(case, {"src/a.txt": "one", "src/b.log": "", "big": "x" * (3 << 20), ".dockerignore": "**/*.log"})

    def steps():
        return (template(folder).set_envs({"A": "it's `a` $(b)", "PATH": "/app/bin:$PATH"}).set_workdir("/app")
                .copy("src", "src").copy("b*", "./").run_cmd('echo "$A" | tee made; seq 300; echo "${PATH%%:*}"'))
    expect("it exists", e2b.Template.exists("app", **tenant.options), False)
    first = build(tenant, steps(), on_build_logs=lambda entry: log.append(entry.message))
    lines = ["it's `a` $(b)", *map(str, range(1, 301)), "/app/bin"]
    expect("the log of the step", log[log.index(lines[0]):][:len(lines)], lines)
    expect_no_guests(case)
    for name in ("app", first.template_id, f"app:{first.build_id}"):
        expect(name, output(tenant, name, "cat made src/*; wc -c <big; ls src"), f"{lines[0]}\none{3 << 20}\na.txt\n")

    equal = build(tenant, steps(), "app:v1")
    expect("snapshots after an equal build", len(live(case, case.snapshots)), 1)
    expect_no_guests(case)
    tags = {tag.tag: tag.build_id for tag in e2b.Template.get_tags("app", **tenant.options)}
    expect("tags", tags, {"default": equal.build_id, "v1": equal.build_id})

    error = raised(e2b.BuildException, "RUN echo the cause; exit 3 failed with exit code 3", build, tenant,
                   steps().run_cmd("echo the cause; exit 3"))
    expect_in("its output", "exit code 3: the cause", str(error))
    expect_no_guests(case)
    expect("after a failed rebuild", (output(tenant, "app", "cat src/a.txt"), len(live(case, case.snapshots))), ("one", 1))

    (folder / "src/a.txt").write_text("two")
    build(tenant, steps())
    expect("two versions", [output(tenant, name, "cat src/a.txt") for name in ("app", "app:v1")], ["two", "one"])
    e2b.Template.assign_tags("app:v1", ["default"], **tenant.options)
    e2b.Template.remove_tags("app", ["v1"], **tenant.options)
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "app:v1"}), 404, "does not exist")
    build(tenant, e2b.Template().from_template("app").run_cmd("cp src/a.txt inherited"), "child")
    expect("a build from a build", output(tenant, "child", "cat /app/inherited"), "one")

    record = case.api.get(f"{case.sets}/{build_store.record_name(first.build_id)}")
    expect("a finished record's lifetime", record["spec"]["lifecycle"]["durationSeconds"], 600)
    case.api.must("DELETE", f"{case.sets}/{record['metadata']['name']}")
    expect("the status without it", e2b.Template.get_build_status(first, **tenant.options).status.value, "ready")

    before = len(live(case, case.snapshots))
    build(tenant, steps(), skip_cache=True)
    build(tenant, steps(), api_key=tenant.command("create-key", "second"))
    expect("snapshots of a forced build and of another key's", len(live(case, case.snapshots)) - before, 2)
    for tags in ([f"v{number}" for number in range(64)], ["more"]):
        build(tenant, template(), "tagged", tags=tags)
    e2b.Template.assign_tags("tagged:more", ["default"], **tenant.options)  # an equal build without room is not reused
    case.api.merge(f"{pools_of(case)}/base", {"spec": {"template": {"spec": {"agent": {"image": TOOLBOX_IMAGE}}}}})
    expect("after the pool has got another image", output(tenant, "app", "cat src/a.txt"), "two")
    for name in ("app", "child", "tagged"):
        expect_response(tenant.rest("DELETE", f"/templates/{name}"), 204)
    expect("snapshots", live(case, case.snapshots), [])
    expect_no_guests(case)


def templates_follow_their_configmaps(case):
    grant_secrets(case)
    case.api.must("POST", f"{case.core}/configmaps", {"metadata": {"name": "map"}, "data": {"COLOR": "red"}})
    tenant = start(case, template={"agent": {"envFrom": [{"configMapRef": {"name": "map"}}]}})
    for color, count in (("red", 1), ("blue", 2), ("red", 2)):
        case.api.merge(f"{case.core}/configmaps/map", {"data": {"COLOR": color}})
        build(tenant, template().run_cmd("echo $COLOR > /seen"))
        expect("the result, and the snapshots", (output(tenant, "app", "cat /seen"), len(live(case, case.snapshots))), (f"{color}\n", count))


def a_build_outlasts_its_replica(case):
    tenant, dying = start(case), own_replica(case)
    steps = template(folder_with(case, {"a": "a"})).copy("a", "/a").run_cmd(
        "echo once >>/count; echo waiting; until [ -e /go ]; do sleep 0.1; done")
    info = e2b.Template.build_in_background(steps, "app", cpu_count=1, **tenant.options_for(dying))
    dying.kill()  # before its guest is ready

    def await_line(replica):
        wait("the step's output", PATIENCE, lambda: "waiting" in [entry.message for entry in e2b.Template.get_build_status(
            info, **tenant.options_for(replica)).log_entries])
    second = own_replica(case)
    await_line(second)
    expect("its tag", [tag.build_id for tag in e2b.Template.get_tags("app", **tenant.options)], [info.build_id])
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": f"app:{info.build_id}"}), 404, "does not exist")
    second.kill()  # during a step
    third = own_replica(case)
    for replica in (third, tenant.server):  # both drive it from now on
        await_line(replica)
    case.kubectl("exec", f"{min(builders(case))}-0", "--", "touch", "/go")
    expect("its status", outcome(tenant, f"/templates/app/builds/{info.build_id}", third)["status"], "ready")
    expect("its files", output(tenant, "app", "cat /count /a"), "once\na")
    wait("one snapshot is left", PATIENCE, lambda: len(live(case, case.snapshots)) == 1)
    expect_no_guests(case)


def uploads_are_limited(case):
    tenant = start(case)
    replica = own_replica(case, program=with_limits(BUILD_UPLOAD_BYTES=1000, BUILD_UPLOADS=2, BUILDS_PER_NAMESPACE=1))
    (own, path), (other, other_path) = requested(tenant), requested(tenant)

    def link(prefix, files_hash, status=201):
        response = expect_response(replica.request("GET", f"{prefix}/files/{files_hash}", {"X-API-Key": tenant.key}), status)
        return urlsplit(json.loads(response.text).get("url", ""))

    def put(url, body, **parts):
        return replica.request("PUT", url._replace(scheme="", netloc="", **parts).geturl(), body=body)
    url, unused = link(own, HASH), link(own, "b" * 64)
    link(own, "c" * 64, 400)
    link(own, "a", 400)
    expect_response(put(url, b"a" * 1001), 413)
    expect_response(put(unused, iter([b"a" * 600] * 2)), 413)
    for parts in ({"path": unused.path}, {"path": f"/uploads/{other_path.rpartition('/')[2]}/{HASH}"}, {"query": ""},
                  {"query": f"token={tenant.key}"}):
        expect_response(put(url, b"a", **parts), 401)
    expect_response(replica.request("GET", "/sandboxes", {"X-API-Key": url.query.partition("=")[2]}), 401)
    expect_response(put(url, b"this is no archive"), 200)  # the server does not read it

    def begin(target, *steps):
        return replica.request("POST", target, {"X-API-Key": tenant.key}, {"fromTemplate": "base", "steps": [
            {"type": "USER", "args": ["0"]}, *steps]})
    expect_response(begin(path, {"type": "RUN", "args": ["until [ -e /go ]; do sleep 0.1; done"]},
                          {"type": "COPY", "args": ["a", "/a"], "filesHash": HASH}), 202)
    expect_response(put(url, b"a"), 400, "already started")
    expect_response(begin(requested(tenant)[1]), 429, "limit of 1 builds")
    expect_response(replica.request("POST", "/v3/templates", {"X-API-Key": tenant.key}, {"name": "app"}), 429, "concurrent")
    wait("the builder", PATIENCE, lambda: case.kubectl("exec", f"{min(builders(case))}-0", "--", "touch", "/go") == "")
    reason = outcome(tenant, path, replica)["reason"]
    expect(f"the step of {reason}", (reason["step"], "tar" in reason["message"]), ("3", True))

    late = link(other, HASH)
    holder, = (claim for claim in case.api.get(claims_of(case))["items"] if "deletionTimestamp" not in claim["metadata"])
    expect("the holder's lifetime", holder["spec"]["lifecycle"]["durationSeconds"], 3600)
    case.api.must("DELETE", f"{claims_of(case)}/{holder['metadata']['name']}")
    expect_response(put(late, b"a"), 404, "expired")
    tenant.admin.kubectl("delete", "rolebinding", "e2b-key-default")
    wait("the URL ends with its key", PATIENCE, lambda: put(late, b"a").status == 403)
    expect_no_guests(case)


def only_the_server_makes_builds(case):
    tenant, steps = start(case), template().run_cmd("echo real >/origin")
    first = build(tenant, steps)
    (name,), stranger = live(case, case.snapshots), account_with_rules(case, "stranger", SNAPSHOT_WRITER)
    metadata = case.api.get(f"{case.snapshots}/{name}")["metadata"]
    annotations = {key: metadata["annotations"][key] for key in (build_store.CONTENT, build_store.MARK)}
    copied = {"labels": {build_store.LABEL: metadata["labels"][build_store.LABEL]}, "annotations": annotations}
    with create(tenant, "app") as changed:
        changed.commands.run("echo planted >/origin")
        source = tenant.set_of(changed)["metadata"]["name"]
        raised(Exception, "name of a built template", changed.create_snapshot, "app")
        snapshot_by(case, stranger, "app", source)
        snapshot_by(case, stranger, "unbuilt", source)
        expect("beside a snapshot of its name", output(tenant, "app", "cat /origin"), "real\n")
        expect("a snapshot counts as a build", e2b.Template.exists("unbuilt", **tenant.options), False)
        expect_response(tenant.rest("POST", "/sandboxes", {"templateID": name}), 403, "belongs to a build")
        stranger.api.must("DELETE", f"{case.snapshots}/{name}")
        wait("its deletion", PATIENCE, lambda: case.api.call("GET", f"{case.snapshots}/{name}")[0] == 404)
        snapshot_by(case, stranger, name, source, **copied)
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": f"app:{first.build_id}"}), 404)
    build(tenant, steps)
    expect("the next build", (len(builders(case)), output(tenant, "app", "cat /origin")), (2, "real\n"))

    path = requested(tenant, name="edited")[1]
    record = f"{case.sets}/{build_store.record_name(path.rpartition('/')[2])}"
    text = case.api.get(record)["metadata"]["annotations"][build_store.CONTENT].replace("edited", "app")
    tenant.admin.api.must("PATCH", record, {"metadata": {"annotations": {build_store.CONTENT: text}}},
                          "application/merge-patch+json")
    expect_response(tenant.rest("POST", path, {"fromTemplate": "base"}), 404)


def builds_hide_no_snapshot(case):
    tenant, names = start(case), ["saved:v7", "Mixed", f"state:{uuid.uuid4()}"]
    with create(tenant) as sandbox:
        sandbox.commands.run("echo kept >/origin")
        for name in names:
            sandbox.create_snapshot(name)
    for name in names:
        expect(name, output(tenant, name, "cat /origin"), "kept\n")
        expect_response(tenant.rest("POST", "/v3/templates", {"name": name.partition(":")[0]}), 400, "of a snapshot")
    requested(tenant, name="save")


def a_build_ends_with_its_time_limit(case):
    tenant = start(case, maxClaimDuration="15s")
    raised(e2b.BuildException, "time limit", build, tenant, template().run_cmd("sleep 1000"))
    expect_no_guests(case)
    expect("snapshots", live(case, case.snapshots), [])


def builds_keep_the_pools_limits(case):
    """It runs alone, because its node installs a firewall in the network namespace that all nodes share."""
    names = cases_restrictions.NAMES
    dns.DnsServer("127.0.0.1", {name: ["203.0.113.10"] for name in names}, 5302)
    tenant = start(case, node={"VK_GUEST_NETWORK": "Enforce", "VK_GUEST_DNS_UPSTREAMS": "127.0.0.1:5302"},
                   maxClaimDuration="30m",
                   template={"egress": {"domains": [{"name": names[0]}]}, "podMetadata": {"labels": {"team": "a"}}})
    case.stack.callback(case.nodes[0].vk.stop)  # the next such node needs its DNS port
    ask = f"""python3 -c 'import socket
server = socket.socket(type=socket.SOCK_DGRAM)
for query in {[list(dns.query(name)) for name in names]}:
    server.sendto(bytes(query), ("{case.nodes[0].subnet}.1", 53))
    print(server.recv(512)[3] & 15, end=" ")'"""
    steps = e2b.Template().from_image(TOOLBOX_IMAGE).set_user("0").run_cmd(f"{ask} >/asked")
    build(tenant, steps)
    spec = case.set_history.versions(min(builders(case)))[0]["spec"]
    expect("the builder", (spec["podMetadata"]["labels"], spec["denyIngress"], spec["lifecycle"]["durationSeconds"],
                           spec["agent"]["resources"]["limits"]), ({"team": "a"}, True, 1800, {"cpu": "1", "memory": "512Mi"}))
    only_first, only_second = f"{dns.NOERROR} {dns.NXDOMAIN} ", f"{dns.NXDOMAIN} {dns.NOERROR} "

    def expect_sandbox(resolved, seconds):
        with create(tenant, "app", timeout=9000) as sandbox:
            expect("names in the build and now", sandbox.commands.run(f"cat /asked; {ask}").stdout, only_first + resolved)
            spec, info = tenant.set_of(sandbox)["spec"], sandbox.get_info()
            expect("labels and limit", (spec["podMetadata"]["labels"], spec["fork"]["durationSeconds"]), ({"team": "a"}, seconds))
            expect("it ends by then", (info.end_at - info.started_at).total_seconds() <= seconds + 1, True)
    expect_sandbox(only_first, 1800)
    expect_response(tenant.rest("POST", "/sandboxes", {
        "templateID": "app", "network": {"denyOut": ["0.0.0.0/0"], "allowOut": names}}), 400, names[1])
    case.api.must("PATCH", f"{pools_of(case)}/base", {"spec": {"maxClaimDuration": "10m", "template": {"spec": {
        "egress": {"domains": [{"name": names[1]}]}}}}}, "application/merge-patch+json")
    expect_sandbox(only_second, 600)
    build(tenant, steps)
    expect("a build with other restrictions", output(tenant, "app", "cat /asked"), only_second)
    allow(case, images=[])
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "app"}), 403, "and so not")


def a_template_has_users_and_a_server(case):
    tenant = harness.start(case, replicas=0)
    allow(case)
    folder = folder_with(case, {"page": "served"})
    build(tenant, e2b.Template(file_context_path=folder).from_base_image().run_cmd("echo $(whoami) $PWD >/tmp/first")
          .set_user("web").set_workdir("/srv/site").copy("page", "./").set_envs({"PORT": "8000"})
          .run_cmd("whoami >/dev/stderr; whoami >/root/who", user="root")
          .set_start_cmd("python3 -m http.server $PORT", "curl -sf localhost:$PORT/page"))
    expect("the sandbox", output(tenant, "app", "cat /tmp/first; whoami; pwd; stat -c %U . page; curl -s localhost:$PORT/page"),
           "user /home/user\nweb\n/srv/site\nweb\nweb\nserved")


def a_child_template_is_erased_and_started_again(case):
    tenant, log = harness.start(case, replicas=0), []
    allow(case, images=[f"{case.cluster.source_address}/"])
    report = "echo $(whoami) $PWD $A ${B-unset} $(cat /proc/sys/kernel/random/boot_id) >>/tmp/starts; exec sleep 1000"
    is_started = "grep -q $(cat /proc/sys/kernel/random/boot_id) /tmp/starts"
    secret, control = os.urandom(16).hex(), os.urandom(16).hex()
    build(tenant, e2b.Template().from_image(case.cluster.publish(busybox)[0]).set_user("web").set_workdir("/srv")
          .set_envs({"A": "parent"}).set_start_cmd(report, is_started))
    parents = live(case, case.snapshots)
    steps = (e2b.Template().from_template("app").set_user("root").set_workdir("/other").set_envs({"A": "child", "B": "b"})
             .run_cmd(f"echo {secret} | tee gone /dev/shm/gone; echo {control} >kept; sync; rm gone"))
    build(tenant, steps, "child", on_build_logs=lambda entry: log.append(entry.message))
    expect_in("the log", secret, log)
    expect("warnings", [line for line in log if line.startswith("Warning")], [])
    snapshot, = set(live(case, case.snapshots)) - set(parents)
    with cocoon_sandbox.create(snapshot=snapshot, **access_of(case)) as box:
        starts = [line.rpartition(" ") for line in box.read("/tmp/starts").decode().splitlines()]
        expect("the inherited command has its first context", [start[0] for start in starts], ["web /srv parent unset"] * 2)
        expect("its boots", len({start[2] for start in starts}), 2)
        expect("running servers", box.shell("ps -o comm,args | grep -c '^sleep.* 1000'", user=0).text, "1\n")
        found = places(case, box, secret=secret, control=control)
    expect("where a step's output and deleted file are, and its kept one", (found["secret"], "disk" in found["control"]), ([], True))


def a_build_outlasts_a_drain(case):
    tenant = harness.start(case, replicas=0)
    allow(case, images=[f"{case.cluster.source_address}/"])
    raised(e2b.BuildException, "absent", build, tenant, e2b.Template().from_image(f"{case.cluster.source_address}/absent"))
    log, steps = [], e2b.Template().from_base_image().run_cmd(
        "echo once >>count; echo waiting; until [ -e /tmp/go ]; do sleep 0.5; done; echo done")
    building = in_background(lambda: build(tenant, steps, on_build_logs=lambda entry: log.append(entry.message)))
    wait("the step's output", 3 * PATIENCE, lambda: "waiting" in log or building.done())
    builder, = (name for name in live(case, case.sets) if name.startswith("build-"))
    case.drain(case.nodes[0])
    case.add_node()
    wait("the moved guest", 3 * PATIENCE, lambda: case.kubectl("exec", f"{builder}-0", "--", "touch", "/tmp/go") == "")
    building.result(3 * PATIENCE)
    expect("its log and file", (log.count("waiting"), log.count("done"), output(tenant, "app", "cat count")), (1, 1, "once\n"))
    expect_no_guests(case)


def harbor_passes_a_task(case):
    """HARBOR is the path of that program, with its extra e2b. Its agent `oracle` runs the task's solution."""
    if not (program := os.environ.get("HARBOR")):
        raise Skipped("HARBOR is not set", optional=True)
    tenant = harness.start(case, replicas=0)
    allow(case)
    folder = folder_with(case, {
        "task/task.toml": 'version = "1.0"\n[environment]\ncpus = 1\nmemory_mb = 512\n',
        "task/instruction.md": "Write the sum of /app/numbers to /app/sum.",
        "task/environment/Dockerfile": f"FROM {case.cluster.base_image}\nWORKDIR /app\nCOPY numbers .\nRUN echo 3 >> numbers\n",
        "task/environment/numbers": "1\n2\n",
        "task/solution/solve.sh": "#!/bin/bash\necho $(($(paste -s -d + numbers))) > sum\n",
        "task/tests/test.sh": "#!/bin/bash\necho $(($(cat /app/sum) == 6)) > /logs/verifier/reward.txt\n"})
    done = subprocess.run([program, "run", "--path=task", "--agent=oracle", "--env=e2b", "--jobs-dir=jobs"], cwd=folder,
                          env={**tenant.environment(), "HOME": str(folder), "HARBOR_TELEMETRY": "0",
                               "LITELLM_LOCAL_MODEL_COST_MAP": "True"},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=10 * PATIENCE)
    results = [json.loads(path.read_text()) for path in folder.glob("jobs/*/*/result.json")]
    expect(f"the trials after {done.stdout[-2000:]}{done.stderr[-2000:]}",
           [(result["exception_info"], result["verifier_result"]) for result in results], [(None, {"rewards": {"reward": 1}})])
    return expect_no_guests(case)


QUICK = [builds_need_permission, images_and_steps_are_checked]
CASES = [*QUICK, templates_are_built_and_reused, templates_follow_their_configmaps, a_build_outlasts_its_replica, uploads_are_limited,
         only_the_server_makes_builds, builds_hide_no_snapshot, a_build_ends_with_its_time_limit]
ALONE = [builds_keep_the_pools_limits]
REAL = [a_template_has_users_and_a_server, a_child_template_is_erased_and_started_again,
        harbor_passes_a_task, a_build_outlasts_a_drain]
