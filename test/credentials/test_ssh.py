"""The recipe for SSH in docs/recipes.md, with OpenSSH's client and real guests that have no network access."""
import json
import os
import secrets
import shlex
import tarfile

import documented
import guest_image
from cases import expect, expect_in
from claims import cocoonpool, pools_of
from client_cases import Tenant
from cluster import REPO, wait
from cocoon_sandbox import create
from credential_lab import Lab, egress
from https_probe import API
from lab_https import fingerprint
from oci_layout import Compressed, entry, push, tar_of, write_layout
from qemu_node import Host
from test_credential_programs import SLOW

VALUE = """a "b" 'c' \\ $d #é """
GIT = "git -c user.name=a -c user.email=a@example.com"


def image_with(case, user):
    """The image has the account `app`, whose password is locked, as after useradd."""
    def blob(descriptor):
        return base / "blobs" / descriptor["digest"].replace(":", "/")
    base = guest_image.ssh_layout()
    manifest = json.loads(blob(json.loads((base / "index.json").read_text())["manifests"][0]).read_text())
    image, system = json.loads(blob(manifest["config"]).read_text()), blob(manifest["layers"][0])
    lines = {"etc/passwd": b"app:x:1000:1000::/home/app:/bin/bash\n", "etc/shadow": b"app:!:20000::::::\n",
             guest_image.BUNDLE: case.cluster.authority.roots.read_bytes()}
    with tarfile.open(system) as files:
        added = [entry(name, files.extractfile(f"./{name}").read() + line, mode=files.getmember(f"./{name}").mode)
                 for name, line in lines.items()]
    layers = [Compressed(system.read_bytes(), *image["rootfs"]["diff_ids"]), tar_of([*added, entry("home/app/", uid=1000, gid=1000)])]
    config = image["config"] | {"User": user, "WorkingDir": "/", "Env": [*image["config"]["Env"], "OF_IMAGE=yes"]}
    return push(write_layout(case.cluster.dir / f"ssh-{user}", layers, config), f"{case.cluster.oci_registry}/ssh-{user}:latest")


class Workstation:
    """A user with the role `edit`. ssh takes the home directory from /etc/passwd, so each script gets another."""

    def __init__(self, case, role="edit"):
        self.user, self.home = Tenant(case, role), case.cluster.dir / f"ssh-home-{role}"
        self.home.mkdir(0o700)
        (self.home / "passwd").write_text(f"root:x:0:0::{self.home}:/bin/sh\n")
        for name in ("packaging", "README.md"):
            (self.home / name).symlink_to(REPO / name)
        self.sh(documented.block("docs/recipes.md", "ProxyCommand") + "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")

    def sh(self, script, exit_code=0):
        """Returns its output, or its errors if it must fail."""
        process = self.user.spawn("unshare", "--mount", "env", "-u", "SSH_AUTH_SOCK", f"--chdir={self.home}", f"HOME={self.home}",
                                  "bash", "-eo", "pipefail", "-c", f"mount --bind passwd /etc/passwd\n{script}")
        output, self.errors = process.communicate("", SLOW)
        expect(f"exit code of {script!r}, which printed {output}{self.errors}", process.returncode, exit_code)
        return self.errors if exit_code else output


def check_programs(desk, host):
    """Returns the commit that it has pushed."""
    expect("a command's streams", desk.sh(f"echo in | ssh {host} 'cat >&2; exit 7'", exit_code=7).splitlines()[-1], "in")
    (desk.home / "sent").write_bytes(os.urandom(3 << 20))
    desk.sh(f"scp sent {host}:file; scp {host}:file fetched; cmp sent fetched")
    desk.sh(f"rm -rf work; git clone -q {host}:app.git work; cd work; {GIT} commit -q --allow-empty -m {secrets.token_hex(8)}; git push -q origin HEAD")
    commit = desk.sh("git -C work rev-parse HEAD")
    expect("the guest's commit", desk.sh(f"ssh {host} git -C app.git rev-parse HEAD"), commit)
    return commit.strip()


def check_closed_sandbox_and_fork(case, desk, image):
    spec = {"nodePool": case.pool, "denyIngress": True}
    with create(image, cpu=1, memory="512Mi", spec=spec, domains=[], env={"ODD": VALUE, "LINES_2": "a\nB=b", "a.b": "1"},
                timeout=SLOW, **desk.user.access) as box:
        host = f"{box.name}.cocoon"
        expect("the manual's commands", desk.sh("wc -l README.md"),
               desk.sh(documented.block("docs/recipes.md", "scp ").replace("dev.cocoon", host)))
        for name in ("LINES_2", "a.b"):
            expect_in("the warning", f"{name} is left out", desk.errors)
        expect("another user, and the variables", desk.sh(f"""ssh app@{host} 'echo $USER $HOME $OF_IMAGE ${{B-none}} "$ODD"'"""),
               f"app /home/app yes none {VALUE}\n")
        expect_in("a terminal", "/dev/pts/", desk.sh(f"ssh -tt {host} tty"))
        box.shell("git init -q --bare /root/app.git", check=True, timeout=SLOW)
        first = check_programs(desk, host)
        with box.fork(timeout=SLOW) as fork:
            for each in (box, fork):
                rules = case.api.must("GET", f"{case.sets}/{each.name}")["spec"]
                expect("the rules", (rules["denyIngress"], rules["egress"].get("domains", [])), (True, []))
                expect("ports and files that SSH has left", each.shell(
                    "awk '$4 == \"0A\"' /proc/net/tcp* && find /dev/shm /root -path '*ssh*/*'", check=True, timeout=SLOW).text, "")
            check_programs(desk, f"{fork.name}.cocoon")
            expect("the fork's history", desk.sh("git -C work rev-parse HEAD^").strip(), first)
            expect("the source's, by the name of its pod", desk.sh(f"ssh {box.pod_name}.cocoon git -C app.git rev-parse HEAD").strip(), first)
        box.shell("setsid -f perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalAddr => q(127.0.0.1:8000), Listen => 1); "
                  "open(F, q(>/listens)); print {$s->accept} q(forwarded)' >/dev/null 2>&1; until [ -e /listens ]; do sleep 1; done", timeout=SLOW)
        expect("a port of the guest's loopback", desk.sh(f"ssh -W 127.0.0.1:8000 {host}"), "forwarded")
        expect_in("a user with the role view", "pods/exec", Workstation(case, "view").sh(f"ssh {host} true", exit_code=255))
        expect_in("an unknown user", "has no user nemo", desk.sh(f"ssh nemo@{host} true", exit_code=255))
        expect_in("an unknown name", "no set, bound claim or pod none", desk.sh("ssh none.cocoon true", exit_code=255))
        box.pause(timeout=SLOW)
        expect_in("a suspended set", "kubectl cocoon wake", desk.sh(f"ssh {host} true", exit_code=255))


def check_claim_without_root(case, desk, image, response):
    pool = cocoonpool(case, template={"agent": {"image": image, "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}},
                                      "egress": egress({API: "key"}), "denyIngress": True}, replicas=0)
    case.api.must("POST", pools_of(case), pool)
    case.stack.callback(case.api.call, "DELETE", f"{pools_of(case)}/pool")
    with desk.user.claim(timeout=SLOW) as box:
        host = f"{box.name}.cocoon"
        expect_in("root", "connect as app@", desk.sh(f"ssh {host} true", exit_code=255))
        script = shlex.quote(f"id -un; echo $NODE_EXTRA_CA_CERTS; curl -sS https://{API}/")
        expect("the user, and a credential", desk.sh(f"ssh app@{host} {script}").split(), ["app", "/etc/cocoon/ca-bundle.crt", response])
        expect_in("a terminal", "/dev/pts/", desk.sh(f"ssh -tt app@{host} tty"))
        desk.sh(f"scp README.md app@{host}:")
        expect("the file", box.read("/home/app/README.md"), (REPO / "README.md").read_bytes())
        wait("each sshd has ended", SLOW, lambda: "sshd" not in box.shell("cat /proc/[0-9]*/comm").text)


def ssh(case):
    lab, desk = Lab(case), Workstation(case)
    lab.add_host(host_class=Host)
    check_closed_sandbox_and_fork(case, desk, image_with(case, "root"))
    check_claim_without_root(case, desk, image_with(case, "app"), fingerprint(lab.add_secret()))
