"""Credentials that are limited to paths, with real git and skopeo. test_credentials_proxy.c has the spellings of paths."""
import base64
import http.client
import json
import secrets
import subprocess

import guest_image
from cases import cocoonset, expect, expect_in
from client_cases import Tenant
from cluster import wait
from credential_lab import Lab, egress, served
from https_probe import API, GIT, exchange
from key_search import Search
from lab_forge import ForgeHandler
from oci_layout import push
from qemu_node import Host

import cocoon_sandbox

SLOW = 900  # seconds for anything in an emulated guest
REPOSITORY, LFS = f"https://{GIT}/team/app", "info/lfs/objects/batch"
BATCH = json.dumps({"operation": "download", "objects": [{"oid": "0" * 64, "size": 1}]})
# Git sends a push of more than 1 MiB in chunks, after a probe.
CLONE_AND_PUSH = f"""git clone -q {REPOSITORY}.git own; cd own; head -c 1200000 /dev/urandom >file; git add file
git -c user.name=a -c user.email=a@example.com commit -qm first; git push -q origin HEAD:main
git clone -qb main {REPOSITORY} copy; cmp file copy/file; echo same"""


def add_forge(lab, user, name, *flags):
    """Serves the name, and stores a new password with the plugin in the Secret of that name. Returns (site, password)."""
    password, address = secrets.token_hex(24), lab.new_address()
    site, lab.zone[name] = lab.serve(lab.cluster.servers, address), [address]
    site.handler, site.responses = ForgeHandler, []
    site.login = "Basic " + base64.b64encode(f"bot:{password}".encode()).decode()
    status, *output = user.run("kubectl", "cocoon", "credential", name, "--username=bot", *flags, stdin=password + "\n")
    expect(f"exit status of the plugin, which printed {output}", status, 0)
    return site, password


def start_real_guest(lab, user, domains):
    case, cluster = lab.case, lab.cluster
    lab.add_host(host_class=Host)
    image = push(guest_image.layout(cluster.dir / "git-layout", cluster.authority.roots), f"{cluster.oci_registry}/git:latest")
    case.apply(cocoonset(egress=domains, agent={"image": image, "guestAgentTimeoutSeconds": SLOW,
                                                "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}}))
    wait("the guest runs", SLOW, lambda: case.cocoonset().get("status", {}).get("phase") == "Running", 1)
    lab.await_reason("Ready")
    case.kubectl("label", "cocoonset", "demo", "app.kubernetes.io/managed-by=cocoon-sandbox")
    return cocoon_sandbox.attach("demo", **user.access)


def one_git_repository(case):
    """The control is a password without paths, for a second such server."""
    def sh(script):
        result = box.run(["sh", "-ec", f"export GIT_TERMINAL_PROMPT=0; cd; {script}"], timeout=SLOW)
        expect(f"exit status of {script}, with {result.stderr[-2000:]}", result.exit_code, 0)
        return result.text.strip()

    def ask_lfs(arguments):
        return sh(f"curl -sS --path-as-is -d '{BATCH}' -w '%{{http_code}}' {arguments} | tee -a responses")
    lab, user = Lab(case), Tenant(case)
    site, key = add_forge(lab, user, GIT, f"--git={REPOSITORY}.git")
    control_site, control = add_forge(lab, user, API, f"--domain={API}")
    site.repository = case.cluster.dir / "app.git"
    subprocess.run(["git", "init", "-q", "--bare", site.repository], check=True)
    box = start_real_guest(lab, user, egress({GIT: GIT, API: API}))

    expect("a clone of what was pushed", sh(CLONE_AND_PUSH), "same")
    expect_in("the control's LFS response", control_site.login, ask_lfs(f"https://{API}/team/app.git/{LFS}"))
    for arguments in (f"{REPOSITORY}.git/{LFS}", f"{REPOSITORY}.git/git-upload-pack/../{LFS}",
                      f"'{REPOSITORY}.git/git-upload-pack;%2f..%2f{LFS}'",
                      f"-H 'X-Original-URL: /team/app.git/{LFS}' {REPOSITORY}.git/git-upload-pack"):
        expect(f"the response to {arguments}", ask_lfs(arguments), "401")
        expect("the path that the server read", site.requests[-1].path, f"/team/app.git/{LFS}")
    for other in ("team/app2.git", "team/app.wiki.git", "other/app.git"):
        expect_in(f"a clone of {other}", "could not read Username", sh(f"! git clone https://{GIT}/{other} 2>&1"))
    with_key = {request.path.replace(".git/", "/") for request in site.requests if request.credentials}
    expect("paths that got the key", with_key, {f"/team/app/{end}" for end in ("info/refs", "git-upload-pack", "git-receive-pack")})

    box.pause(timeout=SLOW)
    search = Search(key=key, control=control)
    search.scan("responses", "the servers", site.responses + control_site.responses)
    search.scan_snapshot("the snapshot", case.cluster, case.vm_name(box.pod_name))
    search.scan_cluster(case)
    expect("places with the key", set(search.places["key"]), {"Secrets"})
    expect("places that lack the control", {"responses", "the snapshot"} - set(search.places["control"]), set())


def registry_issues_a_token(case):
    """This machine's skopeo runs in the network namespace of a simulated guest."""
    lab, folder = Lab(case), case.cluster.dir / "skopeo"
    lab.add_host()
    site, _ = add_forge(lab, Tenant(case), API, f"--domain={API}/v2/token")
    case.start(cocoonset(egress=egress({API: API})))
    lab.await_reason("Ready")
    guest = lab.guest()
    folder.mkdir()
    (folder / "ca.crt").write_text(lab.ca()["tls.crt"])
    (folder / "hosts").write_text(f"{guest.resolve(API)} {API}\n")
    script = f'mount --bind "$0/hosts" /etc/hosts; NO_PROXY={API} skopeo list-tags --no-creds --cert-dir "$0" docker://{API}/team/app'
    expect("the tags", json.loads(guest.machine.run("unshare", "-m", "sh", "-ec", script, str(folder)))["Tags"], ["v1"])
    expect("paths that got the key", {request.path for request in site.requests if site.login in request.credentials}, {"/v2/token"})


def unread_body_takes_no_key(case):
    """The lab's server does not read the body of a GET."""
    lab, body = Lab(case), "GET /other HTTP/1.1\r\nX: "
    lab.add_host()
    key = lab.add_secret(domains=f"{API}/v1/*")
    case.start(cocoonset(egress=egress({API: "key"})))
    lab.await_reason("Ready")
    for headers in ("", "Upgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Key: a\r\n"):
        with lab.guest().open() as connection:
            expect("a request without a body", exchange(connection, "GET /v1/a"), served(key))
            connection.sendall(f"GET /v1/a HTTP/1.1\r\nHost: {API}\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}".encode())
            with http.client.HTTPResponse(connection) as response:
                response.begin()
                response.read()
            expect("the next request", exchange(connection, "GET /v1/a"), "closed")
    expect("paths that got the key", {request.path for request in lab.site.requests if request.credentials}, {"/v1/a"})


CASES = [one_git_repository, registry_issues_a_token, unread_body_takes_no_key]
