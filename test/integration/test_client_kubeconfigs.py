#!/usr/bin/env python3
"""The Python client and the real kubectl read the same kubeconfigs, and call servers on loopback that record who has
asked for which namespace. The client's requests, watches and streams must equal kubectl's request, or it must refuse
with the cause. Run it with the Python of hack/python-client. It needs no cluster."""
import base64
import contextlib
import functools
import http.server
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import threading
from unittest import mock

import urllib3
import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "python"), str(ROOT / "test/cluster")]
import cocoon_sandbox  # noqa: E402
import kubernetes  # noqa: E402
from case_runner import Results, choose  # noqa: E402
from cocoon_sandbox import _access, _session  # noqa: E402
from cocoon_sandbox._api import Api  # noqa: E402
from cocoon_sandbox._deadline import Deadline  # noqa: E402

KUBECTL = subprocess.check_output([ROOT / "hack/kube", "build"], text=True).strip() + "/kubectl"
GROUP = "client.authentication.k8s.io"
# Its token has what it was started with, unless its first argument names another output.
PLUGIN = f"""#!{sys.executable} -IS
import base64, json, os, sys
told, word = json.loads(os.environ["KUBERNETES_EXEC_INFO"]), "".join(sys.argv[1:2])
seen = [told["spec"], sys.argv[1:], os.environ.get("WORD"), os.getcwd()]
status = {{"token": base64.b64encode(json.dumps(seen, sort_keys=True).encode()).decode()}}
if word == "fail":
    sys.exit("log in first")
if word in ("certificate", "both"):
    status = {{**(status if word == "both" else {{}}), "clientCertificateData": open("pki/bob.crt").read(), "clientKeyData": open("pki/bob.key").read()}}
if word == "expired":
    status = {{"token": open("token").read().strip(), "expirationTimestamp": "2001-01-01T00:00:00Z"}}
print("hello" if word == "text" else json.dumps({{"kind": "ExecCredential", "apiVersion": told["apiVersion"], "status": status}}))
"""
seen = []


class Recorder(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if "/namespaces/" in self.path:
            certificate = self.connection.getpeercert() if isinstance(self.connection, ssl.SSLSocket) else None
            headers = sorted((name.lower(), value) for name, value in self.headers.items() if name.lower().startswith(("impersonate-", "authorization")))
            seen.append((self.server.server_port, self.path.split("/namespaces/")[1].split("/")[0], certificate and certificate["subject"], headers))
        body = DISCOVERY.get(self.path.partition("?")[0])
        data = json.dumps(body or {"kind": "Status", "apiVersion": "v1", "message": "recorded", "code": 403}).encode()
        self.send_response(200 if body else 403)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)
    do_PATCH = do_GET

    def log_message(self, *_):
        pass


DISCOVERY = {"/api": {"versions": ["v1"]}, "/apis": {"groups": []},
             "/api/v1": {"groupVersion": "v1", "resources": [{"name": "pods", "namespaced": True, "kind": "Pod", "verbs": ["list"]}]}}


def serve(has_tls=True):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
    server.handle_error = lambda *_: None
    if has_tls:
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile="pki/ca.crt")
        tls.verify_mode = ssl.CERT_OPTIONAL
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # an API server accepts a CA without keyUsage
        tls.load_cert_chain("pki/ca.crt", "pki/ca.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http{'s' * has_tls}://127.0.0.1:{server.server_port}"


@functools.cache
def plain_server():
    return serve(has_tls=False)


def write(name, content):
    (path := pathlib.Path(name)).parent.mkdir(parents=True, exist_ok=True)
    content = yaml.safe_dump(content) if isinstance(content, dict) else content
    path.write_bytes(content.encode() if isinstance(content, str) else content)


def prepare():
    for name, words in (("ca", ["-addext", "subjectAltName=IP:127.0.0.1,DNS:api.test"]),
                        ("bob", ["-CA", "pki/ca.crt", "-CAkey", "pki/ca.key", "-addext", "basicConstraints=CA:FALSE"])):
        os.makedirs("pki", exist_ok=True)
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                        "-keyout", f"pki/{name}.key", "-out", f"pki/{name}.crt", *words], check=True, capture_output=True)
    for name, content in (("token", "from-file\n"), ("windows-token", b"from-file\r\n"), ("marked-token", "\ufefffrom-file"), ("tools/plugin", PLUGIN)):
        write(name, content)
    os.chmod("tools/plugin", 0o755)


def data_of(name):
    return base64.b64encode(pathlib.Path(name).read_bytes()).decode()


def only(kind, name="a", **fields):
    return {f"{kind}s": [{"name": name, kind: fields}]}


def configs(first, second, plain):
    """Yields a name, the files, and the words of the client's refusal. Without those, both must reach a server."""
    def config(user=None, name="a", context=(), **cluster):
        return {"apiVersion": "v1", "kind": "Config", "current-context": name, **only("user", name, **user or {"token": name}),
                **only("cluster", name, **{"server": first, "certificate-authority": os.path.abspath("pki/ca.crt"), **cluster}),
                **only("context", name, **{"cluster": name, "user": name, "namespace": f"of-{name}", **dict(context)})}

    def plugin(*arguments, **fields):
        return {"exec": {"apiVersion": f"{GROUP}/v1", "command": "tools/plugin", "args": list(arguments), "interactiveMode": "Never", **fields}}
    a, b, no_ca = config(), config(name="b", server=second), {"certificate-authority": None}
    bob = {"client-certificate": "pki/bob.crt", "client-key": "pki/bob.key"}
    acting = {"as": "visitor", "as-uid": "7", "as-groups": ["one", "two, three"], "as-user-extra": {"example.com/Scopes%": ["a", "b"]}}
    for name, files in {
            "two current contexts": {"a": a, "b": b}, "a blank current context": {"a": {**a, "current-context": ""}, "b": b},
            "the context of a later file": {"a": {"current-context": "b"}, "b": {**b, "current-context": None}},
            "an empty and a missing file": {"a": "", "missing": None, "": None, "b": b},
            "entries of one name": {"a": config(context={"namespace": None}), "b": config({"token": "b", "as": "b"}, server=second)},
            "paths relative to each file": {"pki/users": only("user", **{key: path[4:] for key, path in bob.items()}),
                                            "sub/a": config(**{"certificate-authority": "../pki/ca.crt"})},
            "a plugin relative to its file": {"tools/users": only("user", **plugin(command="./plugin")), "sub/a": a}}.items():
        yield name, files, None
    text = yaml.safe_dump(config({"token": "a", "as": "Zoë"}), allow_unicode=True)
    for name, content in {
            "a token": a, "impersonation": config({"token": "a", "as": "visitor"}), "groups, uid and extras": config({**bob, **acting}),
            "a token file": config({"tokenFile": "token"}), "a token file from Windows": config({"tokenFile": "windows-token"}),
            "a token and its file": config({"token": "a", "tokenFile": "token"}), "a token and a missing file": config({"token": "a", "tokenFile": "none"}),
            "a password": config({"username": "u", "password": "p"}),
            "embedded data": config({f"{key}-data": data_of(path) for key, path in bob.items()}, **no_ca, **{"certificate-authority-data": data_of("pki/ca.crt")}),
            "an empty field beside a file": config({**bob, "client-key-data": "", "token": None}),
            "no verification": config(**no_ca, **{"insecure-skip-tls-verify": True}), "another TLS name": config(**{"tls-server-name": "api.test"}),
            "a final slash": config(server=f"{first}/"), "no TLS": config({"token": "a", **acting}, server=plain),
            "a plugin": config({**plugin("a b", "", env=[{"name": "WORD", "value": "c"}]), **acting}),
            "a plugin on PATH": config(plugin(command="plugin", apiVersion=f"{GROUP}/v1beta1", interactiveMode=None)),
            "a plugin that is told the cluster": config(plugin(provideClusterInfo=True), extensions=[{"name": f"{GROUP}/exec", "extension": {"a": 1}}]),
            "a plugin's certificate": config(plugin("certificate")), "a plugin's certificate and token": config(plugin("both")),
            "a plugin beside a token": config({**plugin(), "token": "a"}), "a plugin beside a certificate": config({**plugin(), **bob}),
            "OIDC": config({"auth-provider": {"name": "oidc", "config": {
                "client-id": "a", "idp-issuer-url": second, "id-token": f"e30.{base64.b64encode(json.dumps({'exp': 9999999999}).encode()).decode().rstrip('=')}.a"}}}),
            "UTF-8": text, "CRLF": text.replace("\n", "\r\n"), "a byte order mark": text.encode("utf-8-sig"), "UTF-16": text.encode("utf-16"),
            "trailing blanks": text.replace("\n", " \t\n"), "comments and a second document": f"# mine\n---\n{text}---\n{yaml.safe_dump(b)}",
            "two files in one": text + yaml.safe_dump(b), "JSON with tabs": json.dumps(a, indent="\t")}.items():
        yield name, {"a": content}, None
    for name, content, words in (
            ("a tab", text.replace("\n    server", "\n\tserver"), "indent with spaces"), ("Latin-1", text.encode("latin-1"), "UTF-8"),
            ("a list", "- a", "must be a mapping"), ("a manifest", {**a, "kind": "Pod"}, "another kind"),
            ("a name twice", {**a, "users": a["users"] * 2}, "the user 'a' twice"), ("an unknown context", {**a, "current-context": "c"}, "the context 'c' is not"),
            ("an unknown user", config(context={"user": "c"}), "the user 'c' is not"), ("a number", config(context={"namespace": 123}), "put it in quotes"),
            ("a quoted false", config(**no_ca, **{"insecure-skip-tls-verify": "false"}), "without quotes"),
            ("a CA without verification", config(**{"insecure-skip-tls-verify": True}), "both a CA"),
            ("a file and data", config(**{"certificate-authority-data": data_of("pki/ca.crt")}), "has both"),
            ("groups without a user", config({"token": "a", "as-groups": ["a"]}), "need `as`"),
            ("one group without a list", config({"token": "a", "as": "a", "as-groups": "ab"}), "must be a list"),
            ("a line break in a user", config({"token": "a", "as": "a\r\nImpersonate-Group: b"}), "control characters"),
            ("a token and a password", config({"token": "a", "username": "u", "password": "p"}), "more than one method"),
            ("a certificate without a key", config({"client-certificate": "pki/bob.crt"}), "need each other"),
            ("a missing token file", config({"tokenFile": "none"}), "No such file"),
            ("a plugin that fails", config(plugin("fail")), "exit code 1: log in first"), ("a plugin's other output", config(plugin("text")), "did not print"),
            ("a missing plugin", config(plugin(command="./none", installHint="Install it")), "Install it"),
            ("a plugin that needs a terminal", config(plugin(interactiveMode="Always")), "needs a terminal"),
            ("a removed provider", config({"auth-provider": {"name": "gcp", "config": {"access-token": "a"}}}), "credential plugin")):
        yield name, {"a": content}, words


def environment(files):
    """The variables of the machine must not lead either program to another server."""
    for name, content in files.items():
        if content is not None:
            write(name, content)
    _access._default.cache_clear()
    return mock.patch.dict(os.environ, {"KUBECONFIG": ":".join(files), "HOME": os.getcwd(), "PATH": os.path.abspath("tools"),
                                        "KUBERNETES_MASTER": plain_server()}, clear=True)


def calls_of_client(api_client=None):
    """A request with and without a body, a watch and a stream."""
    seen.clear()
    api = Api(api_client, None)
    for call in (lambda: api.call("GET", "pods"), lambda: api.call("PATCH", "pods/a", {"a": 1}),
                 lambda: next(api._events("pods", {"name": "a", "resourceVersion": "1"}, 60)),
                 lambda: _session.Session(api, "a", "exec", [], Deadline("exec", 60))):
        with contextlib.suppress(cocoon_sandbox.ApiError):
            call()
    return seen[:]


def expect_refusal(words):
    seen.clear()
    try:
        cocoon_sandbox.sandboxes(timeout=10)
    except cocoon_sandbox.Error as error:
        assert str(error).startswith("load the kubeconfig") and words in str(error) and not seen, (error, seen)
    else:
        raise AssertionError("it was accepted")


def compare(files, words):
    with environment(files):
        seen.clear()
        done = subprocess.run([KUBECTL, "get", "pods", "--request-timeout=20s"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
        wanted = seen[:]
        assert len(wanted) == (not words), (done, wanted)
        if words:
            expect_refusal(words)
        else:
            assert (calls := calls_of_client()) == wanted * 4, (calls, wanted)


def only_the_client_refuses(a):
    """kubectl would skip the first file, send a token that is not valid, or turn to localhost:8080."""
    for files, words in (({"~/token": None, "a": a}, "does not expand ~"), ({"none": None}, "no such file"),
                         ({"a": {**a, **only("user", tokenFile="marked-token")}}, "byte order mark"),
                         ({"a": {**a, "current-context": ""}}, "no current context")):
        with environment(files):
            expect_refusal(words)


def an_expired_credential_is_replaced(a):
    user = {"exec": {"apiVersion": f"{GROUP}/v1beta1", "command": "plugin", "args": ["expired"]}, "as": "visitor"}
    with environment({"a": {**a, **only("user", **user)}}):
        for token in ("next", "from-file"):
            write("token", token)
            assert [call[3] for call in calls_of_client()] == [[("authorization", f"Bearer {token}"), ("impersonate-user", "visitor")]] * 4, seen


def a_given_client_has_one_user(a):
    with environment({"a": a}):
        given = kubernetes.config.new_client_from_config("a")
        given.set_default_header("Impersonate-User", "visitor")
        assert [call[3] for call in calls_of_client(given)] == [[("authorization", "Bearer a"), ("impersonate-user", "visitor")]] * 4, seen


def a_pod_supplies_the_namespace(a):
    write("account/token", "a")
    write("account/namespace", "of-pod\n")
    for context, variables, wanted in (({}, {}, "of-pod"), ({}, {"POD_NAMESPACE": "named"}, "named"), ({"namespace": "own"}, {}, "own")):
        with (environment({"a": {**a, **only("context", cluster="a", user="a", **context)}}),
              mock.patch.object(_access, "POD_ACCOUNT", pathlib.Path("account"))):
            os.environ.update(variables, KUBERNETES_SERVICE_HOST="127.0.0.1")
            assert Api(None, None).namespace == wanted


def main():
    results = Results()
    urllib3.disable_warnings()
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    with tempfile.TemporaryDirectory(prefix="cocoon-kubeconfigs-") as folder:
        os.chdir(folder)
        prepare()
        compared = {re.sub(r"\W+", "_", name): rest for name, *rest in configs(serve(), serve(), plain_server())}
        for case in choose([*compared, only_the_client_refuses, an_expired_credential_is_replaced, a_given_client_has_one_user,
                            a_pod_supplies_the_namespace]):
            if isinstance(case, str):
                results.run(compare, *compared[case], name=case)
            else:
                results.run(case, compared["a_token"][0]["a"])
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
