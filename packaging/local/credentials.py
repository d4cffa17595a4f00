"""Certificates, tokens and kubeconfigs. Tokens never expire, and certificates last 100 years."""
import base64
import json
import pathlib
import secrets
import shutil

from .commands import Word, run
from .data import Data, write

# The daemons have the names of the chart's service accounts, so its roles and admission policies apply to them.
USERS = {"admin": ("admin", "system:masters"),
         "kube-controller-manager": ("system:kube-controller-manager", "system:authenticated"),
         "kube-scheduler": ("system:kube-scheduler", "system:authenticated"),
         "cocoon-operator": ("system:serviceaccount:cocoon-system:cocoon-operator", "system:serviceaccounts"),
         "vk-cocoon": ("system:serviceaccount:cocoon-node:vk-cocoon", "system:serviceaccounts")}


def path(data: Data, name: str) -> pathlib.Path:
    return data.private / "pki" / name


def token(data: Data, name: str) -> str:
    return path(data, f"{name}.token").read_text()


def _issue(folder: pathlib.Path, name: str, subject: str, *extensions: str) -> None:
    signer: list[Word] = [] if name == "ca" else ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "authorityKeyIdentifier=keyid"]
    run("openssl", "req", "-config", "/dev/null", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
        "-days", "36500", "-subj", subject, "-keyout", f"{name}.key", "-out", f"{name}.crt", *signer,
        *(word for text in ("subjectKeyIdentifier=hash", *extensions) for word in ("-addext", text)), cwd=folder)


def create(data: Data, node_address: str) -> None:
    """All or nothing, once."""
    if path(data, "").exists():
        return
    draft = data.private / "pki.new"
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir()
    _issue(draft, "ca", "/CN=cocoon-local", "basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign")
    for name, address in (("api", "127.0.0.1"), ("kubelet", node_address)):
        _issue(draft, name, f"/CN={name}", "extendedKeyUsage=serverAuth", f"subjectAltName=IP:{address}")
    _issue(draft, "kubelet-client", "/O=system:masters/CN=kube-apiserver", "extendedKeyUsage=clientAuth")
    run("openssl", "genrsa", "-out", draft / "service-account.key", "2048")
    tokens = {name: secrets.token_hex(24) for name in (*USERS, "registry")}
    for name, value in tokens.items():
        write(draft / f"{name}.token", value)
    write(draft / "tokens.csv", "".join(f"{tokens[name]},{user},{name},{group}\n" for name, (user, group) in USERS.items()))
    run("sync", *draft.iterdir())
    draft.rename(path(data, ""))


def kubeconfig(data: Data, name: str, own_token: str = "") -> str:
    """A name that is not in USERS needs own_token."""
    cluster = {"server": f"https://{data.address('api')}",
               "certificate-authority-data": base64.b64encode(path(data, "ca.crt").read_bytes()).decode()}
    return json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "cocoon-local",
                       "clusters": [{"name": "cocoon-local", "cluster": cluster}],
                       "users": [{"name": name, "user": {"token": own_token or token(data, name)}}],
                       "contexts": [{"name": "cocoon-local", "context": {"cluster": "cocoon-local", "user": name}}]}, indent=2)


def kubeconfig_file(data: Data, name: str) -> pathlib.Path:
    file = data.private / f"{name}.kubeconfig"
    write(file, kubeconfig(data, name))
    return file
