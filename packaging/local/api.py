"""The Kubernetes API, as the administrator."""
import json
import ssl
from typing import Any

from . import credentials, web
from .commands import Word, run
from .data import Data

COCOON = "/apis/cocoonset.cocoonstack.io/v1"
SETS = f"{COCOON}/namespaces/default/cocoonsets"
Object = dict[str, Any]


def call(data: Data, method: str, path: str, body: Object | None = None) -> bytes:
    headers = {"Authorization": f"Bearer {credentials.token(data, 'admin')}",
               "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
    return web.request(method, f"https://{data.address('api')}{path}", headers, json.dumps(body).encode() if body else None,
                       ssl.create_default_context(cafile=credentials.path(data, "ca.crt")))[0]


def items(data: Data, path: str) -> list[Object]:
    return list(json.loads(call(data, "GET", path))["items"])


def kubectl(data: Data, *words: Word, stdin: str = "") -> str:
    return run(data.bin / "kubectl", f"--kubeconfig={credentials.kubeconfig_file(data, 'admin')}",
               f"--cache-dir={data.private}/kubectl", *words, stdin=stdin)


def condition(found: Object, kind: str = "Ready") -> Object:
    return next((entry for entry in found.get("status", {}).get("conditions") or [] if entry["type"] == kind), {})


def name_of(found: Object) -> str:
    return f"{found['metadata']['namespace']}/{found['metadata']['name']}"
