"""The E2B-compatible server on a test cluster, in a network namespace without a way out, because the SDKs default to
a hosted service. Every name below DOMAIN resolves to loopback there, and has a trusted certificate.

    def example(case):
        tenant = harness.start(case)
        sandbox = e2b.Sandbox.create(**tenant.options)
        subprocess.run([...], env=tenant.environment())

A program calls enter() before it imports an SDK, and then run(). See run.py."""
import atexit
import functools
import http.client
import json
import os
import pathlib
import secrets
import shutil
import ssl
import subprocess
import sys
import tempfile
import types

sys.path[1:1] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration", "credentials")]
from cases import PATIENCE, expect, run_suite  # noqa: E402
from claims import cocoonpool, fill_pool  # noqa: E402
from cluster import REPO, Daemon, Mismatch, enter_namespace, free_ports, wait  # noqa: E402
from lab_dns import DnsServer  # noqa: E402
from oci_layout import push  # noqa: E402
from plain_guests import ImageCluster, agent_of  # noqa: E402
from real_guests import kubelet_access  # noqa: E402
from tenants import SYSTEM, Account, TenantCluster, User, render  # noqa: E402

DOMAIN = "e2b.test"
PROGRAM = [sys.executable, "-m", "cocoon_sandbox.integrations.e2b"]


@functools.cache
def python_of(*sdk):
    """The argument is that of hack/python-e2b. Name it in enter() too, where it can still be downloaded."""
    return subprocess.check_output([REPO / "hack/python-e2b", *sdk], text=True).strip() + "/python"


@functools.cache
def base_layout():
    return pathlib.Path(subprocess.check_output([REPO / "hack/default-image", "base"], text=True).strip())


class WildcardZone:
    def get(self, name):
        return ["127.0.0.1"] if f".{name}".endswith(f".{DOMAIN}") else None


def request_certificate(folder, name, *words):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *words],
                   cwd=folder, check=True, capture_output=True)


def make_certificates(folder):
    request_certificate(folder, "ca", "-addext", "keyUsage=keyCertSign")
    request_certificate(folder, "server", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                        "-addext", f"subjectAltName=DNS:*.{DOMAIN},IP:127.0.0.1")


def certificate(name):
    return pathlib.Path(os.environ["SSL_CERT_FILE"]).with_name(name)


def enter(sdks=(), real=False):
    """Runs this program again with the Python of hack/python-e2b, in network and mount namespaces of its own."""
    if "CLUSTER_NAMESPACE" not in os.environ:
        python_of()
        for sdk in sdks:
            python_of(sdk)
        if real:
            base_layout()
    enter_namespace()
    if "HARNESS_MOUNTS" not in os.environ:
        kept = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"
                and not name.startswith("E2B_") and not name.lower().endswith("_proxy")}
        os.execvpe("unshare", ["unshare", "--mount", python_of(), *sys.argv],
                   dict(kept, HARNESS_MOUNTS="1", PYTHONPATH=str(REPO / "python")))
    expect("routes out of the namespace", subprocess.check_output(["ip", "route"]), b"")
    folder = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-e2b-"))
    atexit.register(shutil.rmtree, folder)
    for name, text in (("resolv.conf", "nameserver 127.0.0.1\n"), ("nsswitch.conf", "hosts: files dns\n")):
        (folder / name).write_text(text)
        subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
    DnsServer("127.0.0.1").zone = WildcardZone()
    make_certificates(folder)
    os.environ.update(SSL_CERT_FILE=str(folder / "ca.crt"), NODE_EXTRA_CA_CERTS=str(folder / "ca.crt"),
                      E2B_DOMAIN=DOMAIN)


class Replica(Daemon):
    """With TLS, the SDKs address it by host names, and otherwise by headers. All replicas accept the same keys."""

    def __init__(self, cluster, tls=True, port=None, kubeconfig=None, program=PROGRAM):
        self.port, self.tls = port or free_ports(1)[0], tls
        self.domain = DOMAIN if self.port == 443 else f"{DOMAIN}:{self.port}"
        self.url = f"https://api.{self.domain}" if tls else f"http://127.0.0.1:{self.port}"
        self.options = {"domain": self.domain} if tls else {"api_url": self.url, "sandbox_url": self.url}
        self.variables = {f"E2B_{name.upper()}": value for name, value in self.options.items()}
        words = [*program, "serve", f"--listen=127.0.0.1:{self.port}", f"--domain={self.domain}",
                 f"--secret-file={cluster.dir / 'e2b.secret'}"]
        if tls:
            words += [f"--tls-cert={certificate('server.crt')}", f"--tls-key={certificate('server.key')}"]
        super().__init__("e2b", words, dict(cluster.env, KUBECONFIG=str(kubeconfig or cluster.e2b_account.kubeconfig)),
                         cluster.dir / f"e2b-{self.port}.log")
        cluster.replicas.append(self)

    def start(self):
        super().start()
        wait("the server", PATIENCE, lambda: not self.alive() or self.request("GET", "/healthz").status == 200)
        if not self.alive():
            raise Mismatch(self.log_tail())
        return self

    def connect(self):
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=5 * PATIENCE,
                                               context=ssl.create_default_context())
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=5 * PATIENCE)

    def request(self, method, path, headers=None, body=None):
        """The response's `status`, `headers`, `data` and `text`. A dict is sent as JSON."""
        connection = self.connect()
        try:
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body,
                               {"Content-Type": "application/json", **(headers or {})})
            response = connection.getresponse()
            data = response.read()
        finally:
            connection.close()
        return types.SimpleNamespace(status=response.status, headers=response.headers, data=data,
                                     text=data.decode(errors="replace"))


class SimulatedCluster(TenantCluster):
    """`server` is a replica on port 443 that all cases share. A case that stops a replica starts its own."""
    is_real = False

    def __init__(self, directory):
        super().__init__(directory)
        self.replicas = []
        if not self.is_real:
            self.env.update(KUBE_APISERVER_FLAGS=kubelet_access(self.dir))

    def start_servers(self):
        super().start_servers()
        self.apply(render(["e2b-rbac"], "e2b.enabled=true", f"e2b.domain={DOMAIN}"))
        self.e2b_account = Account(self, SYSTEM, "cocoon-e2b")
        for account, name in ((self.e2b_account, "cocoon-e2b"), (self.agent, "vk-cocoon"),
                              (self.as_operator, "cocoon-operator")):
            # A run on real guests may outlast the hour for which an Account's token is valid.
            token = self.kubectl("-n", account.namespace, "create", "token", name, "--duration=24h").strip()
            account.kubeconfig.write_text(account.kubeconfig.read_text().replace(account.api.token, token))
            account.api.token = token
        (self.dir / "e2b.secret").write_text(secrets.token_hex(32))
        self.server = Replica(self, port=443).start()

    def stop(self, remove=True):
        """No replica may have logged a credential, or an exception."""
        for replica in self.replicas:
            replica.kill()
        problems = {f"{replica.log} has {text!r}": 1 for replica in self.replicas
                    for text in ("e2b_01", "eyJhbGci", "Traceback") if text in replica.log.read_text()}
        return {**super().stop(remove and not problems), **problems}


class RealCluster(SimulatedCluster, ImageCluster):
    is_real = True

    @functools.cached_property
    def base_image(self):
        return push(base_layout(), f"{self.source_address}/base:latest")


class Tenant:
    """The administrator of the case's namespace, with the key `default`. `options` are arguments for the SDK."""

    def __init__(self, case):
        self.case, self.server = case, case.cluster.server
        self.admin = User(case.cluster, case.namespace, "admin", "admin")
        self.key = self.command("create-key", "default")
        self.options = self.options_for(self.server)

    def options_for(self, replica):
        return {"api_key": self.key, "request_timeout": 5 * PATIENCE, **replica.options}

    def environment(self, replica=None):
        """For a program that uses an SDK."""
        return {**os.environ, "E2B_API_KEY": self.key, **(replica or self.server).variables}

    def command(self, *words, program=PROGRAM, **variables):
        done = subprocess.run([*program, *words, "-n", self.case.namespace], text=True, capture_output=True,
                              env={**os.environ, "KUBECONFIG": str(self.admin.kubeconfig), **variables})
        if done.returncode:
            raise Mismatch(f"{' '.join(words)}: {done.stderr}")
        return done.stdout.strip()

    def rest(self, method, path, body=None):
        return self.server.request(method, path, {"X-API-Key": self.key}, body)

    def allow_ports(self):
        self.admin.kubectl("create", "rolebinding", "e2b-ports", "--clusterrole=cocoon-e2b-ports",
                           f"--serviceaccount={SYSTEM}:cocoon-e2b")
        account = self.case.cluster.e2b_account
        wait("the server's role", PATIENCE, lambda: account.api.call("GET", f"{self.case.sets}/none")[0] == 404)

    def set_of(self, sandbox):
        """The CocoonSet of an SDK's sandbox."""
        selector = f"e2b.cocoonstack.io/id={sandbox.sandbox_id}"
        found, = self.case.api.get(f"{self.case.sets}?labelSelector={selector}")["items"]
        return found


def guest_headers(sandbox):
    """For a guest call with Replica.request()."""
    return {"E2b-Sandbox-Id": sandbox.sandbox_id, "E2b-Sandbox-Port": "49983",
            "X-Access-Token": sandbox._envd_access_token}


def start(case, nodes=1, node=None, template=None, **pool):
    """Nodes with the variables `node`, a full pool `base`, and a key. The other arguments are those of cocoonpool()."""
    for _ in range(nodes):
        case.add_node(**node or {})
    guest = {"agent": agent_of(case.cluster.base_image)} if case.cluster.is_real else {}
    fill_pool(case, cocoonpool(case, "base", {**guest, **(template or {})}, **pool))
    return Tenant(case)


def run(side_by_side, alone=(), real=False):
    """As run_suite(), and exits. On real guests, the cases run one by one."""
    if real:
        sys.exit(run_suite([], [*side_by_side, *alone], cluster_class=RealCluster))
    sys.exit(run_suite(side_by_side, alone, cluster_class=SimulatedCluster))
