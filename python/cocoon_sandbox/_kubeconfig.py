"""Reduces kubeconfig files to the cluster and user that kubectl would choose. `kubernetes` then loads only those two,
because its own merge, paths, precedence of credentials and plugins differ from kubectl's.

Errors are ValueError, OSError and yaml.YAMLError. None of them quotes a credential.

Unlike kubectl, the client needs a `server` with `https://` or `http://`, and never turns to `localhost:8080`. The loaders of
the package `kubernetes` ignore impersonation, and prefer the last file's `current-context`."""
import dataclasses
import datetime
import json
import os
import re
import subprocess
import sys
from base64 import b64encode
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

import yaml
from kubernetes.config.dateutil import parse_rfc3339

Fields = dict[str, Any]
_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # like kubectl's parser, libyaml takes tabs between tokens
_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_TYPES: dict[str, type] = {
    **dict.fromkeys(("insecure-skip-tls-verify", "provideClusterInfo"), bool),
    **dict.fromkeys(("as-groups", "args", "env", "extensions"), list),
    **dict.fromkeys(("as-user-extra", "exec", "auth-provider", "config"), dict),
    **dict.fromkeys((*_PATHS, *(f"{key}-data" for key in _PATHS[:3]), "server", "tls-server-name", "proxy-url", "cluster", "user",
                     "namespace", "token", "username", "password", "as", "as-uid", "command", "name", "value"), str)}
_WORDS = {str: "a string; put it in quotes", bool: "true or false, without quotes", list: "a list", dict: "a mapping"}
_PLUGIN_GROUP = "client.authentication.k8s.io"


def _typed(value: Any, kind: type, what: str) -> Any:
    """As for kubectl, null is the empty value."""
    if value is not None and not isinstance(value, kind):
        raise ValueError(f"{what} must be {_WORDS[kind]}")
    return kind() if value is None else value


def _fields(value: Any, what: str) -> Fields:
    """Returns those that are not empty."""
    return {key: each for key, each in _typed(value, dict, what).items()
            if (_typed(each, _TYPES[key], f"`{key}` of {what}") if key in _TYPES else each)}


def _strings(value: Any, what: str) -> list[str]:
    return [_typed(each, str, f"each item of {what}") for each in _typed(value, list, what)]


@dataclasses.dataclass
class Selection:
    """`cluster` is empty if the files choose none. Paths are absolute. `impersonation` has the headers for it."""
    context: str
    namespace: str = ""
    cluster: Fields = dataclasses.field(default_factory=dict)
    user: Fields = dataclasses.field(default_factory=dict)
    impersonation: Sequence[tuple[str, str]] = ()
    expiry: datetime.datetime | None = None  # of a plugin's credentials
    user_file: str = ""


class Kubeconfig:
    """Missing files are skipped. The first file that has an entry or a current context wins."""

    def __init__(self, paths: Sequence[str]) -> None:
        self._documents: dict[str, Fields] = {}
        self._entries: dict[tuple[str, str], tuple[str, Any]] = {}
        self._current = ""
        for path in filter(os.path.exists, paths):
            with open(path, "rb") as file:
                self._documents[path] = document = _typed(next(yaml.load_all(file, _Loader), None), dict, path)
            if document.get("kind", "Config") not in ("Config", "", None):
                raise ValueError(f"{path} has another kind than Config")
            self._current = self._current or _typed(document.get("current-context"), str, f"`current-context` of {path}")
            for kind in ("cluster", "user", "context"):
                for item in _typed(document.get(f"{kind}s"), list, f"`{kind}s` of {path}"):
                    item = _typed(item, dict, f"each {kind} of {path}")
                    key = kind, _typed(item.get("name"), str, f"the name of each {kind} of {path}")
                    if key in self._entries and self._entries[key][0] == path:
                        raise ValueError(f"{path} defines the {kind} {key[1]!r} twice")
                    self._entries.setdefault(key, (path, item.get(kind)))

    def save(self, path: str) -> None:
        """`kubernetes` has put refreshed OIDC tokens into the user of that file."""
        text = yaml.safe_dump(self._documents[path])
        with open(path, "w") as file:
            file.write(text)

    def _entry(self, kind: str, name: str) -> tuple[str, Fields]:
        if (kind, name) not in self._entries:
            raise ValueError(f"the {kind} {name!r} is not defined")
        path, value = self._entries[kind, name]
        fields = _fields(value, f"the {kind} {name!r}")
        for key in fields.keys() & _PATHS:
            fields[key] = os.path.normpath(os.path.join(os.path.dirname(path), fields[key]))
            if f"{key}-data" in fields:
                raise ValueError(f"the {kind} {name!r} has both `{key}` and `{key}-data`")
        return path, fields

    def select(self, name: str = "") -> Selection:
        """By default the current context. It runs the user's credential plugin."""
        context = self._entry("context", name)[1] if (name := name or self._current) else {}
        found = Selection(name, context.get("namespace", ""))
        if not context.keys() & {"cluster", "user"}:
            return found
        found.cluster = cluster = self._entry("cluster", context.get("cluster", ""))[1]
        if not cluster.get("server", "").startswith(("https://", "http://")):
            raise ValueError(f"the `server` of the cluster {context['cluster']!r} must begin with https:// or http://")
        if "insecure-skip-tls-verify" in cluster and cluster.keys() & {"certificate-authority", "certificate-authority-data"}:
            raise ValueError(f"the cluster {context['cluster']!r} has both a CA and `insecure-skip-tls-verify`")
        found.user_file, user = self._entry("user", context["user"]) if "user" in context else ("", {})
        found.impersonation = _impersonation(user)
        if cluster["server"].startswith("https://"):  # kubectl sends no credentials without TLS
            _authenticate(found, user)
        return found


def _impersonation(user: Fields) -> list[tuple[str, str]]:
    headers = [(f"Impersonate-{header}", user[key]) for key, header in (("as", "User"), ("as-uid", "Uid")) if key in user]
    headers += [("Impersonate-Group", group) for group in _strings(user.get("as-groups"), "`as-groups`")]
    headers += [(f"Impersonate-Extra-{quote(str(key), safe='')}", value)
                for key, values in user.get("as-user-extra", {}).items() for value in _strings(values, "`as-user-extra`")]
    if headers and "as" not in user:
        raise ValueError("`as-uid`, `as-groups` and `as-user-extra` need `as`")
    if any(re.search(r"[\0-\x1f\x7f]", value) for _, value in headers):
        raise ValueError("`as` and its groups, uid and extras cannot contain control characters")
    return headers


def _authenticate(found: Selection, user: Fields) -> None:
    found.user = {key: value for key, value in user.items() if key.startswith("client-")}
    if len({key.removesuffix("-data") for key in found.user} & {"client-certificate", "client-key"}) == 1:
        raise ValueError("`client-certificate` and `client-key` need each other")
    if (user.keys() & {"token", "tokenFile"} and user.keys() & {"username", "password"}) or {"exec", "auth-provider"} <= user.keys():
        raise ValueError("the user has more than one method of authentication")
    if "tokenFile" in user and ("token" not in user or os.path.exists(user["tokenFile"])):
        with open(user["tokenFile"], encoding="utf-8") as file:
            user["token"] = file.read().strip() or user.get("token")
        if not user["token"]:
            raise ValueError(f"the token file {user['tokenFile']} is empty")
    if "token" in user:
        found.user["token"] = user["token"]
    elif "username" in user:
        found.user.update(username=user["username"], password=user.get("password", ""))
    elif "auth-provider" in user:
        if user["auth-provider"].get("name") != "oidc":
            raise ValueError("kubectl supports only the `auth-provider` oidc; use your provider's credential plugin")
        found.user["auth-provider"] = user["auth-provider"]
    elif "exec" in user and not found.user:
        _run_plugin(found, _fields(user["exec"], "`exec`"))
    if not re.fullmatch("[ -~]*", found.user.get("token", "").strip()):
        raise ValueError("the token has a line break, a byte order mark or another character that no token has")


def _cluster_for_plugin(cluster: Fields) -> Fields:
    told: Fields = {key: cluster[key] for key in ("server", "tls-server-name", "insecure-skip-tls-verify",
                                          "certificate-authority-data", "proxy-url") if key in cluster}
    if "certificate-authority" in cluster:
        with open(cluster["certificate-authority"], "rb") as file:
            told["certificate-authority-data"] = b64encode(file.read()).decode()
    extensions = [_fields(each, "an extension") for each in cluster.get("extensions", [])]
    return {**told, "config": next((each.get("extension") for each in extensions if each.get("name") == f"{_PLUGIN_GROUP}/exec"), None)}


def _run_plugin(found: Selection, plugin: Fields) -> None:
    """`kubernetes` would only log a failure, and continue without credentials."""
    command, version, mode = plugin.get("command", ""), plugin.get("apiVersion"), plugin.get("interactiveMode")
    if not command or version not in (f"{_PLUGIN_GROUP}/v1", f"{_PLUGIN_GROUP}/v1beta1"):
        raise ValueError(f"`exec` needs a `command`, and the `apiVersion` {_PLUGIN_GROUP}/v1 or v1beta1")
    is_interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not is_interactive:
        raise ValueError(f"the credential plugin {command} needs a terminal")
    spec = {"interactive": is_interactive, **({"cluster": _cluster_for_plugin(found.cluster)} if "provideClusterInfo" in plugin else {})}
    own = [_fields(each, "a variable of `exec`") for each in plugin.get("env", [])]
    variables = {**os.environ, **{each.get("name", ""): each.get("value", "") for each in own},
                 "KUBERNETES_EXEC_INFO": json.dumps({"kind": "ExecCredential", "apiVersion": version, "spec": spec}, default=str)}
    program = os.path.normpath(os.path.join(os.path.dirname(found.user_file), command)) if os.sep in command else command
    try:  # on Windows, plugins are often batch files
        done = subprocess.run([program, *_strings(plugin.get("args"), "`args`")], env=variables, stdout=subprocess.PIPE,
                              stdin=None if is_interactive else subprocess.DEVNULL, shell=sys.platform == "win32",
                              stderr=None if os.isatty(2) else subprocess.PIPE, check=False)
    except OSError as error:
        raise ValueError(f"start the credential plugin {command}: {error.strerror}. {plugin.get('installHint', '')}".strip()) from None
    if done.returncode:
        raise ValueError(f"the credential plugin {command} failed with exit code {done.returncode}: "
                         + (done.stderr or b"see its output")[-1000:].decode(errors="replace").strip())
    try:
        response = json.loads(done.stdout)
        status = _fields(response["status"], "`status`")
        found.user = {key: b64encode(status[name].encode()).decode() for key, name in (
            ("client-certificate-data", "clientCertificateData"), ("client-key-data", "clientKeyData")) if name in status}
        is_valid = response["apiVersion"] == version and len(found.user) != 1 and (found.user or "token" in status)
        found.user.update({"token": status["token"]} if "token" in status else {})
        found.expiry = parse_rfc3339(status["expirationTimestamp"]) if "expirationTimestamp" in status else None
    except (ValueError, LookupError, TypeError, AttributeError):
        is_valid = False
    if not is_valid:
        raise ValueError(f"the credential plugin {command} did not print an ExecCredential of {version} with a token, or a certificate and key")
