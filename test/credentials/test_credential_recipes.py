"""docs/reference/network.md#credentials in one real guest with systemd: every way to start a program, and the page's recipes.

`sh` runs a script as root in that guest, and returns its output."""
import shlex
import subprocess
import time
import traceback

import documented
import guest_image
from cases import expect, expect_in
from client_cases import Tenant
from cluster import REPO, wait
from cocoon_sandbox import create
from credential_lab import CA_SECRET, Lab, egress
from https_probe import API
from lab_https import Authority, fingerprint
from oci_layout import push
from qemu_node import Host
from test_credential_programs import SLOW
from test_credential_trust import BUNDLE, VARIABLES

URL = f"https://{API}/"
# Neither reads the system's bundle. Debian's own builds of them would.
CLIENTS = f"""{guest_image.NODE} --use-bundled-ca -e 'https.get("{URL}", (r) => r.pipe(process.stdout)).on("error", (e) => console.log(e.code))'
PYTHONPATH=/opt/python python3 -c 'import requests; print("", requests.get("{URL}").text)' 2>&1 | tail -n 1"""
AS_USER = "setpriv --reuid user --regid user --init-groups env HOME=/home/user"
STARTS = {
    "sudo": f"{AS_USER} sudo sh /probe",
    "su -": "su - user -c 'sh /probe'",
    "a login shell without PAM": "env -i sh -l /probe",
    "ssh": "ssh -o StrictHostKeyChecking=no 127.0.0.1 sh /probe",
    "cron": "rm -f /run/crond.reboot; cron -f >/dev/null 2>&1 & cat /from-cron; kill $!",
    "a service": "systemd-run -q --wait --pipe sh /probe"}
SET_UP = """dpkg -i /opt/sudo_*.deb
printf 'user ALL=(ALL) NOPASSWD: /usr/bin/sh /probe\\nDefaults !fqdn\\n' >/etc/sudoers.d/user; chmod 440 /etc/sudoers.d/user
mkfifo /from-cron; echo '@reboot root sh /probe >/from-cron' >/etc/cron.d/probe
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
mkdir -p /run/sshd; /usr/sbin/sshd -o ListenAddress=127.0.0.1"""
# Under emulation, the full browser spends minutes on its hidden window, and its TLS handshake times out.
CHROMIUM = (f"{AS_USER} chromium-headless-shell --disable-gpu --disable-quic --no-first-run --disable-background-networking "
            f"--disable-component-update --disable-sync --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE {API}' "
            f"--ipc-connection-timeout={SLOW} --dump-dom {URL}")
IMPORT = "tar -ch /bin/sh /bin/cat /bin/curl $(ldd /bin/curl | grep -o '/[^ ]*') | docker import - my-image"


def recipe(word):
    return documented.block("docs/reference/network.md", word)


def expect_from_every_start(sh, probe, output):
    sh(f"printf %s {shlex.quote(probe)} >/probe")
    outputs = {name: sh(script) for name, script in STARTS.items()}
    expect(f"outputs other than {output}", {name: text for name, text in outputs.items() if text != output}, {})


def check_installation_under_systemd(sh, install):
    sh("rm /etc/*.d/00-cocoon-ca* /etc/systemd/*.d/00-cocoon-ca*; : >/etc/environment; systemctl daemon-reload")
    expect("systemd has the variables", BUNDLE in sh("systemctl show-environment"), False)
    install()
    expect_from_every_start(sh, VARIABLES, " ".join([BUNDLE] * 4))
    expect("under sudo, with roots of the user's choice", sh(f"visudo -c >&2; SSL_CERT_FILE=/own {STARTS['sudo']}"), " ".join([BUNDLE] * 3))


def check_java(sh, response):
    sh("javac -J-XX:TieredStopAtLevel=1 /opt/Ask.java")
    ask = f"java -Xlog:disable -XX:TieredStopAtLevel=1 -cp /opt Ask {URL}"  # the JVM prints warnings about cgroups to stdout
    expect_in("Java without the recipe", "PKIX path building failed", sh(f"! {ask} 2>&1"))
    sh(recipe("keytool"))
    expect("Java", sh(ask), response)


def check_chromium(sh, response):
    expect_in("Chromium without the recipe", "ERR_CERT_AUTHORITY_INVALID", sh(f"! {CHROMIUM} 2>&1"))
    sh(f"{AS_USER} sh -ec {shlex.quote(recipe('certutil'))}")
    expect_in("Chromium", response, sh(CHROMIUM))


def check_containers(sh, response):
    sh(f"systemctl start containerd; systemctl start docker; {IMPORT}")
    expect_in("a container without the recipe", "certificate", sh(f"! docker run --rm my-image curl -sS {URL} 2>&1"))
    expect("a container", sh(recipe("docker run")), response)
    sh(recipe("docker build"))
    expect("a build", sh("docker run --rm my-build cat /response"), response)


def programs_trust_the_ca(case):
    def sh(script):
        result = box.run(["sh", "-ec", script], cwd="/", timeout=SLOW)
        expect(f"exit code of {script!r}, which printed {(result.stdout + result.stderr)[-2000:]}", result.exit_code, 0)
        return result.text.strip()

    def say(what):
        print(f"     [{time.monotonic() - begun:3.0f} s] {what}", flush=True)

    def install(*call):
        """As the node does."""
        roots = sh("cat /usr/local/share/ca-certificates/cocoon-egress.crt") + "\n"
        subprocess.run([cluster.build / host.cli, "vm", "exec", "-i", case.vm_name(box.pod_name), "--", *call],
                       env=host.env, input=roots, text=True, check=True, timeout=SLOW)

    lab, user, cluster, begun = Lab(case), Tenant(case), case.cluster, time.monotonic()
    # Guests get two roots, as during a rotation.
    signer, other = (Authority(cluster.dir / f"{case.namespace}-{name}") for name in ("signer", "other"))
    case.api.merge(f"{case.core}/secrets/{CA_SECRET}", {"stringData": {
        "ca.crt": other.roots.read_text(), "tls.crt": signer.roots.read_text(), "tls.key": (signer.folder / "ca.key").read_text()}})
    host = lab.add_host(host_class=Host)
    response = fingerprint(lab.add_secret())
    layout = guest_image.layout(cluster.dir / "programs", cluster.authority.roots, guest_image.programs_layout())
    spec = {"nodePool": case.pool, "egress": egress({API: "key"}), "agent": {"command": ["/sbin/init"], "guestAgentTimeoutSeconds": SLOW}}
    with create(push(layout, f"{cluster.oci_registry}/programs:latest"), cpu=1, memory="2Gi", spec=spec, timeout=SLOW, **user.access) as box:
        wait("systemd has booted", SLOW, lambda: sh("systemctl is-active multi-user.target"), 3)
        sh(SET_UP)
        say("booted, and installed sudo")
        script, failed = (REPO / "vk-cocoon/runtime/trust.sh").read_text(), []
        for name, check, *arguments in (
                (f"Node.js and requests under {', '.join(STARTS)}", expect_from_every_start, CLIENTS, f"{response} {response}"),
                ("a later installation by cocoon-guest", check_installation_under_systemd, lambda: install("/.cocoon/cocoon-guest", "trust")),
                ("the script for images with their own kernel", check_installation_under_systemd, lambda: install("sh", "-c", script)),
                ("containers", check_containers, response), ("Java", check_java, response), ("Chromium", check_chromium, response)):
            try:
                check(sh, *arguments)
                say(name)
            except Exception:
                traceback.print_exc()
                failed.append(name)
        expect("checks that failed", failed, [])
