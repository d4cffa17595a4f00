"""The address, credentials and proxy for the API server, chosen as kubectl does."""
import contextlib
import functools
import ipaddress
import os
import pathlib
import urllib.request
from urllib.parse import unquote, urlsplit

import urllib3
from kubernetes import client, config

from ._errors import Error

POD_NAMESPACE = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")


class Access:
    """`files` and `context` name the kubeconfig, if this package has loaded one."""

    def __init__(self, api_client: client.ApiClient, namespace: str = "default", files: str = "", context: str = "") -> None:
        self.client, self.namespace, self._files, self._context = api_client, namespace, files, context

    def renew(self) -> bool:
        """After a 401: reads the credentials again, since `kubernetes` reads a token file only once."""
        if self._files:
            with contextlib.suppress(config.ConfigException, OSError):
                renewed = _load(self._files, self._context)
                if renewed.configuration.host == self.client.configuration.host:
                    self.client = renewed
                    return True
        return False


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _load(files: str = "", context: str = "") -> client.ApiClient:
    settings = client.Configuration()
    settings.proxy = settings.no_proxy = None  # only some releases read the variables
    if files:
        config.load_kube_config(files, context, client_configuration=settings)
    else:
        config.load_incluster_config(settings)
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
    loaded = client.ApiClient(settings)
    if type(loaded.rest_client.pool_manager) is urllib3.PoolManager:
        settings.no_proxy = server.hostname  # the WebSocket library has other rules for NO_PROXY
    return loaded


@functools.cache
def _default(files: str, _pid: int) -> Access:
    """A forked process must not share connections, so it gets its own."""
    has_file = any(os.path.exists(os.path.expanduser(file)) for file in files.split(os.pathsep))
    try:
        if not has_file and "KUBERNETES_SERVICE_HOST" in os.environ:
            return Access(_load(), POD_NAMESPACE.read_text().strip())
        context = config.list_kube_config_contexts(files)[1]
        return Access(_load(files, context["name"]), context["context"].get("namespace") or "default", files, context["name"])
    except (config.ConfigException, OSError) as error:
        raise Error(f"load the kubeconfig {files}: {error} Set KUBECONFIG, or pass api_client.") from error


def access_of(api_client: client.ApiClient | None) -> Access:
    return Access(api_client) if api_client else _default(os.environ.get("KUBECONFIG") or "~/.kube/config", os.getpid())
