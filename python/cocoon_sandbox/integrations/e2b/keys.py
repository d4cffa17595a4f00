"""create-key and revoke-key, which run with the rights of a namespace's administrator.
A key belongs to a ServiceAccount, a Role and a RoleBinding of the same name. The key itself is stored nowhere."""
import base64
import json
import logging
import os
import re
import time
from collections.abc import Callable

import urllib3

from ..._api import GROUP, REQUEST_SECONDS, Api, Object
from ..._errors import ApiError, Error, excerpt
from ..._labels import MANAGED_BY

PROGRAM = "cocoon-sandbox-e2b"
TOKEN_SECONDS = 10 * 365 * 24 * 3600
CACHE_SECONDS = 11  # an API server remembers for 10 s that a token was valid
RULES = [
    {"apiGroups": [GROUP], "resources": ["cocoonclaims", "cocoonsets", "cocoonsnapshots"],
     "verbs": ["get", "list", "watch", "create", "patch", "delete"]},
    {"apiGroups": [GROUP], "resources": ["cocoonpools"], "verbs": ["get"]},
    {"apiGroups": [""], "resources": ["pods/exec", "pods/portforward"], "verbs": ["get", "create"]}]
log = logging.getLogger(__package__)


def _account_name(name: str) -> str:
    if not re.fullmatch("[a-z0-9]([-a-z0-9]{0,48}[a-z0-9])?", name):
        raise Error(f"the name {name!r} must have at most 50 lower-case letters, digits and -")
    return f"e2b-key-{name}"


def _request(method: str, url: str, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    try:
        with urllib3.PoolManager() as connections:
            response = connections.request(method, url, headers=headers, retries=False, timeout=REQUEST_SECONDS)
            return response.status, response.data
    except urllib3.exceptions.HTTPError as error:
        raise Error(f"{method} {url}: {error}; check E2B_API_URL or E2B_DOMAIN, and SSL_CERT_FILE") from None


def _server() -> str:
    """It is about to get a token of the cluster, and these variables may still name E2B's own service."""
    domain = os.environ.get("E2B_DOMAIN")
    if not (url := os.environ.get("E2B_API_URL", "").rstrip("/") or (domain and f"https://api.{domain}")):
        raise Error("set E2B_DOMAIN or E2B_API_URL to the address of the server")
    status, data = _request("GET", f"{url}/healthz")
    if status != 200 or PROGRAM.encode() not in data:
        raise Error(f"{url} is not a server of {PROGRAM}; check E2B_API_URL or E2B_DOMAIN")
    return url


def _get_ours(api: Api, path: str) -> Object:
    found = api.call("GET", path)
    if found["metadata"].get("labels", {}).get(MANAGED_BY) != PROGRAM:
        raise Error(f"{path} in namespace {api.namespace} was not made by {PROGRAM}; choose another name")
    return found


def _ensure(api: Api, plural: str, name: str, fields: Object, annotations: Object | None = None) -> None:
    metadata = {"name": name, "labels": {MANAGED_BY: PROGRAM}, "annotations": annotations or {}}
    try:
        api.call("POST", plural, {"metadata": metadata, **fields})
    except ApiError as error:
        if error.status != 409:
            raise
        _get_ours(api, f"{plural}/{name}")
        api.call("PATCH", f"{plural}/{name}", fields)


def _poll(what: str, attempt: Callable[[], str]) -> str:
    end = time.monotonic() + REQUEST_SECONDS
    while not (value := attempt()):
        if time.monotonic() > end:
            raise Error(f"{what} within {REQUEST_SECONDS} s")
        time.sleep(0.2)
    return value


def _token(api: Api, account: str) -> str:
    issued = api.call("POST", f"serviceaccounts/{account}/token", {"spec": {"expirationSeconds": TOKEN_SECONDS}})
    if (seconds := issued["spec"]["expirationSeconds"]) >= TOKEN_SECONDS:
        return str(issued["status"]["token"])
    log.warning("this cluster's tokens last at most %d s, so the key uses the token in the Secret %s", seconds, account)
    _ensure(api, "secrets", account, {"type": "kubernetes.io/service-account-token"},
            {"kubernetes.io/service-account.name": account})
    return base64.b64decode(_poll(f"the cluster has put no token into the Secret {account}", lambda: api.call(
        "GET", f"secrets/{account}").get("data", {}).get("token", ""))).decode()


def create(api: Api, name: str) -> str:
    """If the name exists, its earlier keys stay valid."""
    account, server = _account_name(name), _server()
    _ensure(api, "roles", account, {"rules": RULES})
    _ensure(api, "serviceaccounts", account, {"automountServiceAccountToken": False})
    _ensure(api, "rolebindings", account, {
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": account},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": api.namespace}]})
    headers = {"Authorization": f"Bearer {_token(api, account)}"}

    def exchange() -> str:
        status, data = _request("POST", f"{server}/keys", headers)
        if status in (403, 429):  # a new RoleBinding takes a moment
            return ""
        if status == 401:
            raise Error(f"{server} has refused the token; check that it serves the cluster of your kubeconfig")
        if status != 201:
            raise Error(f"POST {server}/keys: HTTP {status}: {excerpt(data)}")
        return str(json.loads(data)["key"])
    return _poll(f"{server} has not accepted the ServiceAccount {account}", exchange)


def revoke(api: Api, name: str) -> None:
    """Returns when no key of that name works. The cluster deletes the ServiceAccount's Secret, if it has one."""
    account, has_deleted = _account_name(name), False
    for plural in ("serviceaccounts", "rolebindings", "roles"):
        try:
            _get_ours(api, f"{plural}/{account}")
            api.call("DELETE", f"{plural}/{account}")
            has_deleted = True
        except ApiError as error:
            if error.status != 404:
                raise
    if not has_deleted:
        raise Error(f"namespace {api.namespace} has no key {name}; list them with "
                    f"`kubectl get serviceaccounts -n {api.namespace} -l {MANAGED_BY}={PROGRAM}`")
    time.sleep(CACHE_SECONDS)
