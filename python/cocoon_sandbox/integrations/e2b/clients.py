"""Clients of the API server and of guests, each with the rights of one caller."""
import collections
import copy
import weakref

from kubernetes import client

from ... import aio
from ..._access import access_of
from ..._api import Api
from ..._build.builder import BUILT
from . import limits
from .records import Entry
from .target import Target
from .tokens import Grant

# How to reach and verify the API server. Nothing else is copied: it would prefer a client certificate to a token.
_SETTINGS = ("host", "ssl_ca_cert", "verify_ssl", "assert_hostname", "tls_server_name", "proxy", "no_proxy",
             "proxy_headers")
_KEPT_CONNECTIONS = 32


class Clients:
    def __init__(self) -> None:
        own, settings = access_of(None).client.configuration, client.Configuration()
        if not own.host.startswith("https://"):
            raise ValueError("the API server's URL must begin with https://, because a proxy such as `kubectl proxy` "
                             "would give its own rights to every caller")
        for name in _SETTINGS:
            setattr(settings, name, getattr(own, name))
        settings.connection_pool_maxsize = _KEPT_CONNECTIONS
        self._without_credentials = client.ApiClient(settings)
        self._targets: weakref.WeakValueDictionary[Grant, Target] = weakref.WeakValueDictionary()
        self._recent: collections.OrderedDict[Grant, Target] = collections.OrderedDict()

    def api(self, grant: Grant) -> Api:
        caller = copy.copy(self._without_credentials)  # shares its connections
        caller.default_headers = {"user-agent": "cocoon-sandbox-e2b", "authorization": f"Bearer {grant.token}"}
        return Api(caller, grant.namespace)

    def own_api(self, namespace: str) -> Api:
        """With the server's own rights. Only for public ports."""
        return Api(None, namespace)

    def target(self, grant: Grant, entry: Entry) -> Target:
        """It lasts while a request uses it, or it is among the most recent. Its session closes itself when unused."""
        is_built = BUILT in entry.set["spec"].get("podMetadata", {}).get("annotations", {})
        target = self._targets.get(grant) or Target(aio.Sandbox(entry.objects(), has_sessions=True), grant.set_uid,
                                                    entry.id, default_user=None if is_built else "user")
        self._targets[grant] = self._recent[grant] = target
        self._recent.move_to_end(grant)
        if len(self._recent) > limits.UNUSED_TARGETS:
            self._recent.popitem(last=False)
        return target
