"""Requests and watches in one namespace. `kubernetes` supplies credentials, TLS and connections. Its generated methods
are not used, because their handling of merge patches and timeouts differs between releases."""
import contextlib
import json
import math
import time
from collections.abc import Callable, Generator
from typing import Any

import urllib3
from kubernetes.client import ApiClient

from . import _limits
from ._access import access_of
from ._deadline import NO_RESPONSE, Deadline, in_background
from ._errors import ApiError, Disturbed, NameTaken, excerpt
from ._notices import OBSTACLE, ORDINARY, Wait
from ._values import object_name

Object = dict[str, Any]
UNTIL_DELETED = "until-deleted"  # the default spec.snapshotPolicy of the sets that the client creates
GROUP = "cocoonset.cocoonstack.io"
OTHER_GROUPS = {"pods": "api", "configmaps": "api", "secrets": "api", "serviceaccounts": "api", "resourcequotas": "api",
                "roles": "apis/rbac.authorization.k8s.io", "rolebindings": "apis/rbac.authorization.k8s.io"}
# An annotation with a random value, by which a client recognizes the object that it has created.
TOKEN = "python.cocoonstack.io/creation-token"
REQUEST_SECONDS = 30
TRANSIENT = (429, 500, 502, 503, 504)
# Each write can be repeated: objects have a TOKEN, and patches set absolute values.
RETRY = urllib3.Retry(total=5, backoff_factor=0.2, allowed_methods=None, status_forcelist=TRANSIENT, raise_on_status=False)
# The reasons with which claims, sets and snapshots wait when nothing is wrong.
ORDINARY_REASONS = frozenset({
    "Pending", "Scaling", "Running", "Suspending", "Suspended", "Claimed", "AllAgentsReady", "AgentsNotReady",
    "PodMissing", "PodNotReady", "PodHibernating", "ScalingDown", "ReplacingPod", "Evicting", "Capturing", "Restoring",
    "Copying", "Cloning", "Uploading", "Hibernating", "Replacing", "Rebooting"})
REMEDIES = {
    401: "log in to the cluster again, or renew the kubeconfig's credentials",
    403: "check the namespace, its quotas, and that you have the role `edit` there"}


def condition(found: Object, kind: str = "Ready") -> Object:
    return next((c for c in found.get("status", {}).get("conditions", []) if c["type"] == kind), {})


def wait_of(found: Object) -> Wait:
    """What the status of a claim, set or snapshot says that it is waiting for."""
    variables = condition(found, "EnvironmentDelivered")
    credentials = condition(found, "CredentialsReady")
    shown = (condition(found, "Stalled") or condition(found, "Reconciling")
             or (credentials if credentials.get("reason") not in ("Ready", "NotRunning") else {})
             or (variables if variables.get("status") == "False" else condition(found)))
    is_seen = f"{GROUP}/finalizer" in found["metadata"].get("finalizers", [])
    if not shown and is_seen and "fromSnapshot" in found.get("spec", {}):
        return Wait("Copying", "the operator is copying its snapshot in the registry", ORDINARY)
    if not shown:
        return Wait("NoStatus", "no status yet; check that the operator runs")
    reason = str(shown.get("reason"))
    text = f"{reason}: {shown.get('message')}"
    if reason not in ORDINARY_REASONS:
        return Wait(reason, text, OBSTACLE)
    generation = found["metadata"].get("generation")
    if found["status"].get("observedGeneration", generation) != generation:
        return Wait("NoStatus", "the operator has not seen the request yet; check that it runs")
    return Wait(reason, text, ORDINARY)


def describe(found: Object) -> str:
    return wait_of(found).text


def disturbance(error: Exception) -> Wait:
    if not isinstance(error, Disturbed):
        return Wait("", str(error))
    return Wait(error.reason, str(error), ORDINARY if error.is_ordinary else OBSTACLE)


def refusal(what: str, status: int, body: bytes) -> ApiError:
    fields = []
    try:
        document = json.loads(body)
        message = document["message"]
        with contextlib.suppress(KeyError, TypeError):
            fields = [cause["field"] for cause in document["details"]["causes"] if "field" in cause]
    except (ValueError, KeyError, TypeError):
        # An unknown resource type gets a 404 without a Status.
        message = excerpt(body) + ("; check that Cocoon is installed in this cluster" if status == 404 else "")
    remedy = f"; {REMEDIES[status]}" if status in REMEDIES else ""
    error = ApiError(f"{what}: HTTP {status}: {message}{remedy}", status)
    error._fields = fields
    return error


def _has_token(found: Object, token: str) -> bool:
    return bool(found["metadata"].get("annotations", {}).get(TOKEN) == token)


def _patiently(request: Callable[[], Object], deadline: Deadline) -> Object:
    with deadline.waiting(NO_RESPONSE):
        while True:
            try:
                return request()
            except (ApiError, Disturbed) as error:
                if isinstance(error, ApiError) and error.status not in TRANSIENT:
                    raise
                deadline.state = disturbance(error)
            time.sleep(min(0.5, deadline.step()))
            deadline.step()


class Api:
    """A path is `plural` or `plural/name` of Cocoon's API group, or of OTHER_GROUPS."""

    def __init__(self, api_client: ApiClient | None, namespace: str | None) -> None:
        self.access = access_of(api_client)
        self.namespace = object_name("namespace", self.access.namespace if namespace is None else namespace)
        self.server: str = self.client.configuration.host.rstrip("/")

    @property
    def client(self) -> ApiClient:
        return self.access.client

    def headers(self) -> dict[str, str]:
        """Refreshes a token that has expired."""
        credentials = self.client.configuration.auth_settings().values()
        return {**{key.lower(): value for key, value in self.client.default_headers.items()},
                **{item["key"]: item["value"].strip() for item in credentials if item["value"]}}

    def _open(self, method: str, path: str, may_renew: bool = True, **options: Any) -> Any:
        group = OTHER_GROUPS.get(path.partition("/")[0], f"apis/{GROUP}")
        form = "application/merge-patch+json" if method == "PATCH" else "application/json"
        response = self.client.rest_client.pool_manager.request(
            method, f"{self.server}/{group}/v1/namespaces/{self.namespace}/{path}",
            headers={**self.headers(), "content-type": form}, redirect=False, **options)
        if response.status == 401 and may_renew and self.access.renew():
            response.close()
            return self._open(method, path, False, **options)
        if response.status >= 300:
            raise refusal(f"{method} {path} in namespace {self.namespace}", response.status, response.data)
        return response

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        text = json.dumps(body) if body else None
        _limits.check(f"{method} {path} in namespace {self.namespace}: the request", text or "", _limits.REQUEST_BYTES_MAX,
                      "bytes", "write large data to a file in the sandbox")
        try:
            return dict(json.loads(self._open(method, path, body=text, retries=RETRY,
                                              timeout=REQUEST_SECONDS).data))
        except (urllib3.exceptions.HTTPError, json.JSONDecodeError) as error:
            raise Disturbed(f"{method} {path} in namespace {self.namespace}: {error}; check that the API server "
                            f"{self.server} is running and reachable") from error

    def get(self, path: str, deadline: Deadline) -> Object:
        """Outlasts an outage of the API server."""
        return _patiently(lambda: deadline.result(in_background(lambda: self.call("GET", path))), deadline)

    def patch(self, path: str, body: Object, deadline: Deadline) -> Object:
        """Likewise. A request is not abandoned at the deadline, because a late retry could undo the caller's next change."""
        return _patiently(lambda: self.call("PATCH", path, body), deadline)

    def delete(self, path: str, uid: str = "") -> None:
        """With `uid`, another object of that name is left alone. An object that is gone is no error."""
        try:
            with Deadline(f"delete {path} in namespace {self.namespace}", None).waiting(NO_RESPONSE):
                self.call("DELETE", path, {"preconditions": {"uid": uid}} if uid else None)
        except ApiError as error:
            if error.status != 404 and not (uid and error.status == 409):
                raise

    def _find(self, path: str) -> Object | None:
        try:
            return self.call("GET", path)
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def undo_create(self, path: str, token: str) -> None:
        """Deletes the object if create() has made it with that token, also if that call has failed."""
        with Deadline(f"delete {path} in namespace {self.namespace}", None).waiting(NO_RESPONSE):
            found = self._find(path)
        if found and _has_token(found, token):
            self.delete(path, found["metadata"]["uid"])

    def create(self, kind: str, name: str, spec: Object, token: str, metadata: Object) -> Object:
        """`token` is random, and used for no other object. Raises NameTaken if the name is that of another object."""
        plural = kind.lower() + "s"
        metadata = {**metadata, "name": name, "annotations": {**metadata.get("annotations", {}), TOKEN: token}}
        try:
            return self.call("POST", plural, {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata, "spec": spec})
        except ApiError as error:
            if error.status == 409 and (found := self._find(f"{plural}/{name}")):
                if _has_token(found, token):  # the response to an earlier attempt was lost
                    return found
                raise NameTaken(f"create {kind} {name} in namespace {self.namespace}: the name is taken, since the object "
                                "already exists; choose another name") from None
            raise

    def _events(self, plural: str, metadata: Object, seconds: float) -> Generator[Object, None, None]:
        response = self._open("GET", plural, preload_content=False, retries=False, timeout=seconds, fields={
            "watch": "true", "fieldSelector": f"metadata.name={metadata['name']}",
            "resourceVersion": metadata["resourceVersion"], "timeoutSeconds": math.ceil(seconds)})
        with contextlib.closing(response):
            yield from (json.loads(line) for line in response if line.endswith(b"\n"))

    def _versions(self, found: Object, deadline: Deadline) -> Generator[Object, None, None]:
        """This version and the later ones, until the object is gone. Outlasts restarts of the API server."""
        plural, is_current = found["kind"].lower() + "s", True
        while True:
            try:
                if not is_current:
                    time.sleep(min(0.5, deadline.step()))
                    found = json.loads(self._open("GET", f"{plural}/{found['metadata']['name']}", retries=False,
                                                  timeout=deadline.step()).data)
                is_current = False
                yield found
                for event in self._events(plural, found["metadata"], deadline.step()):
                    if event["type"] != "MODIFIED":
                        break
                    found = event["object"]
                    yield found
            except urllib3.exceptions.ReadTimeoutError:
                pass
            except (ApiError, urllib3.exceptions.HTTPError) as error:
                if isinstance(error, ApiError) and error.status == 404:
                    return
                if isinstance(error, ApiError) and error.status not in (410, *TRANSIENT):
                    raise
                deadline.state = Wait(NO_RESPONSE.reason, f"{describe(found)}; then: {error}")

    def await_removal(self, first: Object, deadline: Deadline) -> None:
        """Waits until an object that is being deleted is gone."""
        waiting = Wait("Terminating", f"the earlier {first['kind']} of that name is still being deleted", ORDINARY)
        with deadline.waiting(waiting), contextlib.closing(self._versions(first, deadline)) as versions:
            for found in versions:
                if found["metadata"]["uid"] != first["metadata"]["uid"]:
                    return

    def wait(self, first: Object, is_done: Callable[[Object], bool], deadline: Deadline) -> Object | None:
        """The first version that is done, or None if the object is deleted before that."""
        with deadline.waiting(wait_of(first)), contextlib.closing(self._versions(first, deadline)) as versions:
            for found in versions:
                if found["metadata"]["uid"] != first["metadata"]["uid"] or "deletionTimestamp" in found["metadata"]:
                    break
                if is_done(found):
                    return found
                deadline.state = wait_of(found)
        return None
