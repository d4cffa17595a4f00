"""The address, credentials and proxy for the API server, chosen as kubectl does."""
import contextlib
import datetime
import functools
import ipaddress
import os
import pathlib
import ssl
import threading
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import unquote, urlsplit

import urllib3
import yaml
from kubernetes import client, config

from ._errors import Error
from ._kubeconfig import Kubeconfig, Selection

POD_ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")


def _tls_context(settings: client.Configuration) -> ssl.SSLContext:
    """It verifies the chain and the name. Like kubectl, it accepts a cluster's CA without `keyUsage` or key identifiers."""
    context = urllib3.util.create_urllib3_context(cert_reqs=ssl.CERT_REQUIRED if settings.verify_ssl else ssl.CERT_NONE)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if not settings.ssl_ca_cert:
        context.load_default_certs()
    return context


class _Client(client.ApiClient):
    """It adds the headers of impersonation to each request of its pool. They may repeat, which `default_headers` cannot."""

    def __init__(self, settings: client.Configuration, selection: Selection) -> None:
        super().__init__(settings)
        self.selection, pool = selection, self.rest_client.pool_manager
        send = pool.urlopen
        pool.connection_pool_kw["ssl_context"] = _tls_context(settings)

        def urlopen(method: str, url: str, headers: Any, **options: Any) -> Any:
            headers = urllib3.HTTPHeaderDict(headers)
            for name, value in selection.impersonation:
                headers.add(name, value.encode().decode("latin-1"))
            return send(method, url, headers=headers, **options)
        if selection.impersonation:
            if isinstance(pool, urllib3.ProxyManager) and settings.host.startswith("http:"):  # it would join repeated headers
                raise ValueError("impersonation through a proxy needs a `server` with https://")
            pool.urlopen = urlopen  # type: ignore[method-assign,assignment]


def impersonation_of(api_client: client.ApiClient) -> Sequence[tuple[str, str]]:
    """The headers for a connection that does not come from the client's pool."""
    return api_client.selection.impersonation if isinstance(api_client, _Client) else ()


class Access:
    """`files` are the absolute paths of the kubeconfig, if this package has loaded one."""

    def __init__(self, api_client: client.ApiClient, namespace: str = "default", files: Sequence[str] = ()) -> None:
        self._client, self.namespace, self._files, self._lock = api_client, namespace, files, threading.Lock()

    def _has_expired(self) -> bool:
        expiry = self._client.selection.expiry if isinstance(self._client, _Client) else None
        return bool(expiry and expiry <= datetime.datetime.now(datetime.timezone.utc))

    @property
    def client(self) -> client.ApiClient:
        """Runs a credential plugin again if its credentials have expired. Raises Error."""
        if self._has_expired():
            with self._lock:
                if self._has_expired():
                    self._reload()
        return self._client

    def renew(self) -> bool:
        """After a 401: reads the credentials again, since a token file or a plugin may have new ones."""
        if self._files:
            with self._lock, contextlib.suppress(Error):
                self._reload()
                return True
        return False

    def _reload(self) -> None:
        assert isinstance(self._client, _Client)
        with _loading(self._files):
            kubeconfig, before = Kubeconfig(self._files), self._client.selection
            if (selection := kubeconfig.select(before.context)).cluster.get("server") != before.cluster["server"]:
                raise ValueError(f"the context {before.context!r} now has another server, which needs a new process")
            self._client = _load(kubeconfig, selection)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


@contextlib.contextmanager
def _loading(files: Sequence[str]) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # an OIDC refresh in `kubernetes` raises the errors of several other packages
        cause = " ".join(str(error).split()).rstrip(".")
        remedy = "correct its YAML, and indent with spaces" if isinstance(error, yaml.YAMLError) else "correct it, set KUBECONFIG"
        raise Error(f"load the kubeconfig {os.pathsep.join(files)}: {cause}; {remedy}, or pass api_client") from error


def _load(kubeconfig: Kubeconfig, selection: Selection) -> _Client:
    settings = client.Configuration()
    if selection.cluster:
        only = {"current-context": "only", **{f"{kind}s": [{"name": "only", kind: fields}] for kind, fields in (
            ("cluster", selection.cluster), ("user", selection.user), ("context", {"cluster": "only", "user": "only"}))}}
        config.kube_config.KubeConfigLoader(
            only, config_persister=lambda: kubeconfig.save(selection.user_file)).load_and_set(settings)
        if "auth-provider" in selection.user and not settings.api_key:
            raise ValueError("its `auth-provider` has no valid ID token")
    else:
        config.load_incluster_config(settings)
    settings.proxy, settings.no_proxy = selection.cluster.get("proxy-url"), None  # only some releases read it, and the variables
    server, proxies = urlsplit(settings.host), urllib.request.getproxies()
    if not settings.proxy:
        settings.proxy = proxies.get(server.scheme) or proxies.get("all")
        settings.no_proxy = server.hostname if _is_loopback(server.hostname or "") else proxies.get("no")
    if settings.proxy:
        proxy = urlsplit(settings.proxy if "://" in settings.proxy else f"http://{settings.proxy}")
        if proxy.username and proxy.scheme in ("http", "https"):
            settings.proxy_headers = urllib3.make_headers(
                proxy_basic_auth=unquote(f"{proxy.username}:{proxy.password or ''}", "latin-1"))
            proxy = proxy._replace(netloc=proxy.netloc.rpartition("@")[2])
        settings.proxy = proxy.geturl()
    loaded = _Client(settings, selection)
    if type(loaded.rest_client.pool_manager) is urllib3.PoolManager:
        settings.no_proxy = server.hostname  # the WebSocket library has other rules for NO_PROXY
    return loaded


@functools.cache
def _default(variable: str, _pid: int) -> Access:
    """A forked process must not share connections, so it gets its own."""
    names = list(filter(None, variable.split(os.pathsep))) if variable else [os.path.expanduser("~/.kube/config")]
    files = list(dict.fromkeys(map(os.path.abspath, names)))
    is_in_pod = bool(os.environ.get("KUBERNETES_SERVICE_HOST")) and os.path.isfile(POD_ACCOUNT / "token")
    with _loading(names):
        for name in (name for name in names if os.path.exists(os.path.expanduser(name)) and not os.path.exists(name)):
            raise ValueError(f"kubectl would skip {name}, because it does not expand ~; write the whole path")
        selection = (kubeconfig := Kubeconfig(files)).select()
        if not selection.cluster and not is_in_pod:
            raise ValueError("no current context names a cluster" if any(map(os.path.exists, files)) else "no such file")
        namespace = selection.namespace
        if not namespace and is_in_pod:  # also for another cluster
            namespace = os.environ.get("POD_NAMESPACE") or (POD_ACCOUNT / "namespace").read_text().strip()
        return Access(_load(kubeconfig, selection), namespace or "default", files if selection.cluster else ())


def access_of(api_client: client.ApiClient | None) -> Access:
    return Access(api_client) if api_client else _default(os.environ.get("KUBECONFIG", ""), os.getpid())
