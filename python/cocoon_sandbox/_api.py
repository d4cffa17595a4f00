"""Requests and watches in one namespace. `kubernetes` supplies credentials, TLS and connections. Its generated methods
are not used, because their handling of merge patches and timeouts differs between releases."""
import contextlib
import json
import math
import re
import time
from collections.abc import Callable, Generator
from typing import Any

import urllib3
from kubernetes import client

from ._access import access_of
from ._deadline import Deadline, in_background
from ._errors import ApiError, ConditionError, Disturbed, excerpt

Object = dict[str, Any]
GROUP = "cocoonset.cocoonstack.io"
REQUEST_SECONDS = 30
TRANSIENT = (429, 500, 502, 503, 504)
# Each write can be repeated: objects are named by the client, and patches set absolute values.
RETRY = urllib3.Retry(total=5, backoff_factor=0.2, allowed_methods=None, status_forcelist=TRANSIENT, raise_on_status=False)


def checked_name(name: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?", name):
        raise ValueError(f"{name!r} is not a Kubernetes name: expected lower-case letters, digits, - and .")
    return name


def condition(found: Object, kind: str = "Ready") -> Object:
    return next((c for c in found.get("status", {}).get("conditions", []) if c["type"] == kind), {})


def describe(found: Object) -> str:
    shown = condition(found, "Stalled") or condition(found, "Reconciling") or condition(found)
    return f"{shown.get('reason')}: {shown.get('message')}" if shown else "no status yet; check that the operator runs"


def refusal(what: str, status: int, body: bytes) -> ApiError:
    try:
        message = json.loads(body)["message"]
    except (ValueError, KeyError, TypeError):
        message = excerpt(body)
    return ApiError(f"{what}: HTTP {status}: {message}", status)


def _patiently(request: Callable[[], Object], deadline: Deadline) -> Object:
    while True:
        try:
            found, deadline.state = request(), ""
            return found
        except (ApiError, Disturbed) as error:
            if isinstance(error, ApiError) and error.status not in TRANSIENT:
                raise
            deadline.state = str(error)
        time.sleep(min(0.5, deadline.step()))
        deadline.step()


class Api:
    """A path is `plural` or `plural/name` of Cocoon's API group."""

    def __init__(self, api_client: client.ApiClient | None, namespace: str | None) -> None:
        self.access = access_of(api_client)
        self.namespace = checked_name(self.access.namespace if namespace is None else namespace)
        self.server: str = self.client.configuration.host.rstrip("/")

    @property
    def client(self) -> client.ApiClient:
        return self.access.client

    def headers(self) -> dict[str, str]:
        """Refreshes a token that has expired."""
        credentials = self.client.configuration.auth_settings().values()
        return {**{key.lower(): value for key, value in self.client.default_headers.items()},
                **{item["key"]: item["value"].strip() for item in credentials if item["value"]}}

    def _open(self, method: str, path: str, may_renew: bool = True, **options: Any) -> Any:
        form = "application/merge-patch+json" if method == "PATCH" else "application/json"
        response = self.client.rest_client.pool_manager.request(
            method, f"{self.server}/apis/{GROUP}/v1/namespaces/{self.namespace}/{path}",
            headers={**self.headers(), "content-type": form}, redirect=False, **options)
        if response.status == 401 and may_renew and self.access.renew():
            response.close()
            return self._open(method, path, False, **options)
        if response.status >= 300:
            raise refusal(f"{method} {path} in namespace {self.namespace}", response.status, response.data)
        return response

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        try:
            return dict(json.loads(self._open(method, path, body=body and json.dumps(body), retries=RETRY,
                                              timeout=REQUEST_SECONDS).data))
        except (urllib3.exceptions.HTTPError, json.JSONDecodeError) as error:
            raise Disturbed(f"{method} {path} in namespace {self.namespace}: {error}") from error

    def get(self, path: str, deadline: Deadline) -> Object:
        """Outlasts an outage of the API server."""
        return _patiently(lambda: deadline.result(in_background(lambda: self.call("GET", path))), deadline)

    def patch(self, path: str, body: Object, deadline: Deadline) -> Object:
        """Likewise. A request is not abandoned at the deadline, because a late retry could undo the caller's next change."""
        return _patiently(lambda: self.call("PATCH", path, body), deadline)

    def create(self, kind: str, name: str, spec: Object, is_random_name: bool, metadata: Object) -> Object:
        plural = kind.lower() + "s"
        try:
            return self.call("POST", plural, {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec})
        except ApiError as error:
            if error.status == 409 and is_random_name:
                # The response to an earlier attempt may have been lost.
                with contextlib.suppress(ApiError):
                    return self.call("GET", f"{plural}/{name}")
            raise

    def _events(self, plural: str, metadata: Object, seconds: float) -> Generator[Object, None, None]:
        response = self._open("GET", plural, preload_content=False, retries=False, timeout=seconds, fields={
            "watch": "true", "fieldSelector": f"metadata.name={metadata['name']}",
            "resourceVersion": metadata["resourceVersion"], "timeoutSeconds": math.ceil(seconds)})
        with contextlib.closing(response):
            yield from (json.loads(line) for line in response if line.endswith(b"\n"))

    def _versions(self, found: Object, deadline: Deadline) -> Generator[Object, None, None]:
        """This version and the later ones, until the object is gone. Outlasts restarts of the API server."""
        plural, is_current, state = found["kind"].lower() + "s", True, describe(found)
        while True:
            try:
                if not is_current:
                    time.sleep(min(0.5, deadline.step(state)))
                    found = json.loads(self._open("GET", f"{plural}/{found['metadata']['name']}", retries=False,
                                                  timeout=deadline.step(state)).data)
                is_current, state = False, describe(found)
                yield found
                for event in self._events(plural, found["metadata"], deadline.step(state)):
                    if event["type"] != "MODIFIED":
                        break
                    found = event["object"]
                    state = describe(found)
                    yield found
            except urllib3.exceptions.ReadTimeoutError:
                pass
            except (ApiError, urllib3.exceptions.HTTPError) as error:
                if isinstance(error, ApiError) and error.status == 404:
                    return
                if isinstance(error, ApiError) and error.status not in (410, *TRANSIENT):
                    raise
                state = f"{describe(found)}; then: {error}"

    def wait(self, first: Object, is_done: Callable[[Object], bool], deadline: Deadline) -> Object:
        with contextlib.closing(self._versions(first, deadline)) as versions:
            for found in versions:
                if found["metadata"]["uid"] != first["metadata"]["uid"] or "deletionTimestamp" in found["metadata"]:
                    break
                if is_done(found):
                    return found
        raise ConditionError(f"{deadline.what}: {first['kind']} {first['metadata']['name']} was deleted", "Deleted")
