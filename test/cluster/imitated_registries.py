"""Hosted registries, imitated by a proxy in front of the real distribution 2.8. Each class has the logins, token scopes, limits
and DELETE responses that its product's source or documentation describes; everything else is distribution's behaviour."""
import base64
import contextlib
import dataclasses
import hashlib
import hmac
import http.client
import http.server
import json
import re
import secrets
import shutil
import threading
import time
import urllib.parse

ACTIONS = {"GET": "pull", "HEAD": "pull", "DELETE": "delete"}  # other methods: push
ROUTE = re.compile(r"/v2/(.+?)/(manifests|blobs|tags)/([^?]*)")
MANIFEST = "application/vnd.oci.image.manifest.v1+json"


@dataclasses.dataclass
class Reply:
    status: int
    body: bytes = b""
    headers: dict = dataclasses.field(default_factory=dict)


def error(status, code, headers=None):
    return Reply(status, json.dumps({"errors": [{"code": code, "message": "imitated"}]}).encode(), headers or {})


def document(value):
    return Reply(200, json.dumps(value).encode(), {"Content-Type": "application/json"})


def basic(user, password):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


class Registry:
    """With Basic authentication. A subclass replaces the steps in which its product differs."""
    keeps_tombstone = False  # a deleted tag stays, with a tombstone on it
    frees_storage = True
    hides_untagged = False  # a manifest without a tag reads as absent, although it is still stored
    layer_bytes_max = None

    def __init__(self, front):
        self.front = front
        self.user, self.password = "robot", secrets.token_hex(8)

    def docker_config(self):
        return {"auths": {self.front.host: {"username": self.user, "password": self.password}}}

    def is_login(self, request):
        return request.headers.get("Authorization") == basic(self.user, self.password)

    def refusal(self, request, repository, action):
        """None when the request is allowed. repository is None for the ping."""
        return None if self.is_login(request) else error(401, "UNAUTHORIZED", {"WWW-Authenticate": 'Basic realm="registry"'})

    def service(self, request):
        """What is outside of /v2/."""
        return Reply(404)

    def get_blob(self, request):
        return self.front.forward(request)

    def refuse_layer(self):
        """The status is a guess where the product documents only the limit."""
        return error(413, "SIZE_INVALID")

    def delete_tag(self, repository, tag):
        return Reply(202) if self.front.untag(repository, tag) else error(404, "MANIFEST_UNKNOWN")

    def delete_digest(self, repository, digest):
        return self.front.call("DELETE", f"/v2/{repository}/manifests/{digest}")

    def handle(self, request):
        if not request.path.startswith("/v2/"):
            return self.service(request)
        route = ROUTE.match(request.path)
        repository, kind, reference = route.groups() if route else (None, None, None)
        if refusal := self.refusal(request, repository, ACTIONS.get(request.command, "push")):
            return refusal
        for source in urllib.parse.parse_qs(urllib.parse.urlsplit(request.path).query).get("from", []):
            if refusal := self.refusal(request, source, "pull"):  # a blob mount
                return refusal
        if kind == "blobs" and self.layer_bytes_max and len(request.body) > self.layer_bytes_max:
            return self.refuse_layer()
        if self.hides_untagged and kind == "manifests" and request.command != "PUT" and ":" in reference \
                and not self.front.tags_of(repository, reference):
            return error(404, "MANIFEST_UNKNOWN")
        if request.command == "DELETE" and kind == "manifests":
            return (self.delete_digest if ":" in reference else self.delete_tag)(repository, reference)
        if request.command == "GET" and kind == "blobs":
            return self.get_blob(request)
        return self.front.forward(request)


class Anonymous(Registry):
    """Asks for no login."""

    def refusal(self, request, repository, action):
        return None


class Distribution3(Registry):
    """Deletes by tag too, which only unlinks the tag (registry/handlers/manifests.go)."""


class WithoutRanges(Registry):
    """Distribution behind a proxy that drops the Range header."""

    def get_blob(self, request):
        del request.headers["Range"]
        return super().get_blob(request)


class SmallUploads(Registry):
    """Distribution behind a proxy that limits a request's body to 32 MiB."""

    def handle(self, request):
        return Reply(413) if len(request.body) > 32 << 20 else super().handle(request)


class TokenRegistry(Registry):
    """With a token server, which grants what is asked for."""

    def __init__(self, front):
        super().__init__(front)
        self.tokens = {}  # Authorization header -> {(repository, action)}

    def grant(self, repository, actions):
        """The actions of a token; None rejects the request."""
        return actions

    def challenge(self, request, repository, action):
        scope = f',scope="repository:{repository}:{action}"' if repository else ""
        return f'Bearer realm="http://{self.front.host}/token",service="imitation"{scope}'

    def refusal(self, request, repository, action):
        if (repository, action) in self.tokens.get(request.headers.get("Authorization"), ()):
            return None
        return error(401, "UNAUTHORIZED", {"WWW-Authenticate": self.challenge(request, repository, action)})

    def service(self, request):
        if not self.is_login(request):
            return error(401, "UNAUTHORIZED")
        access = set()
        for scope in urllib.parse.parse_qs(urllib.parse.urlsplit(request.path).query).get("scope", []):
            _, repository, actions = scope.split(":")
            granted = self.grant(repository, set(actions.split(",")))
            if granted is None:
                return error(400, "INVALID_REQUEST")
            access |= {(repository, action) for action in granted}
        token = secrets.token_hex(8)
        self.tokens["Bearer " + token] = access
        return document({"token": token})


class PublicByDefault(TokenRegistry):
    """Pushes need the login. Until it is closed, a stranger gets a token to pull from each repository that exists."""
    is_closed = False

    def service(self, request):
        if "Authorization" in request.headers:
            return super().service(request)
        scopes = urllib.parse.parse_qs(urllib.parse.urlsplit(request.path).query).get("scope", [])
        repositories, token = [scope.split(":")[1] for scope in scopes], secrets.token_hex(8)
        self.tokens["Bearer " + token] = {
            (name, "pull") for name in repositories if not self.is_closed and (self.front.repositories / name).exists()}
        return document({"token": token})


class Quay(TokenRegistry):
    """Knows no delete scope. A repository gives 401 until a request for push scope creates it. A DELETE only ends tags, and
    a manifest without a tag gives 404 while the time machine keeps it (endpoints/v2/v2auth.py, manifest.py, errors.py)."""
    frees_storage, hides_untagged, layer_bytes_max = False, True, 20 << 30

    def __init__(self, front):
        super().__init__(front)
        self.repositories = set()

    def grant(self, repository, actions):
        if not actions <= {"push", "pull", "*"}:
            return None
        if "push" in actions:
            self.repositories.add(repository)
        return actions if repository in self.repositories or self.front.has_manifests(repository) else set()

    def refuse_layer(self):
        return error(400, "BLOB_UPLOAD_INVALID")

    def delete_digest(self, repository, digest):
        for tag in self.front.tags_of(repository, digest):
            self.front.untag(repository, tag)
        return Reply(202)

    def refusal(self, request, repository, action):
        return super().refusal(request, repository, "push" if action == "delete" else action)


class Harbor(TokenRegistry):
    """A token has all rights of the account, and a refused token gets a Basic challenge. Deletes by digest only
    (src/core/service/token/creator.go, src/server/middleware/v2auth/auth.go, src/server/registry/manifest.go)."""

    def grant(self, repository, actions):
        return {"pull", "push", "delete"}

    def challenge(self, request, repository, action):
        return 'Basic realm="harbor"' if "Authorization" in request.headers else super().challenge(request, repository, action)

    def refusal(self, request, repository, action):
        return None if self.is_login(request) else super().refusal(request, repository, action)

    def delete_tag(self, repository, tag):
        return error(400, "UNSUPPORTED")


class Ghcr(TokenRegistry):
    """Every DELETE gives 405, also that of an upload."""
    keeps_tombstone, frees_storage, layer_bytes_max = True, False, 10_000_000_000

    def handle(self, request):
        reply = self.refusal(request, ROUTE.match(request.path)[1], "delete") if request.command == "DELETE" else super().handle(request)
        return reply or error(405, "UNSUPPORTED")


class DockerHub(TokenRegistry):
    """Deletes by digest only, gives 403 while the manifest has a tag, and may give 500 for a deletion that then succeeds
    (Registry API, 'Delete image manifest'). The response to a DELETE by tag is not documented. It grants no pull scope
    alone for a repository that does not exist (jupyterhub/binderhub#1664), and nothing for a path below a repository."""
    keeps_tombstone = True
    has_deleted = False

    def grant(self, repository, actions):
        return actions if repository.count("/") == 1 and ("push" in actions or self.front.has_manifests(repository)) else set()

    def delete_tag(self, repository, tag):
        return error(405, "UNSUPPORTED")

    def delete_digest(self, repository, digest):
        if self.front.tags_of(repository, digest):
            return error(403, "DENIED")
        reply = super().delete_digest(repository, digest)
        if reply.status == 202 and not self.has_deleted:
            self.has_deleted = True
            return Reply(500)
        return reply


class Ecr(Registry):
    """Logins come from GetAuthorizationToken, signed with the keys that STS gives for a web identity. An expired login
    gives 403, blobs are redirected to an object store, and every DELETE gives 404, as it did before ECR implemented it.
    A manifest of more than 500 layers gives 405. Repositories are limited and stay when they are empty, blobs are mounted only
    with an account setting, and a blob is served only where a manifest names it. The statuses of these refusals are guesses."""
    keeps_tombstone, frees_storage, layer_bytes_max = True, False, 52_000 << 20
    REGION, ROLE, WEB_TOKEN = "eu-west-1", "arn:aws:iam::123456789012:role/cocoon", "projected-token"

    def __init__(self, front):
        super().__init__(front)
        self.user = "AWS"
        self.secret, self.session_token = secrets.token_hex(8), secrets.token_hex(8)
        self.downloads = 0
        self.blob_mounting, self.quota = False, 100_000
        self.repositories = {}  # name -> the digests that its manifests name

    def docker_config(self):
        return {}

    def expire_logins(self):
        self.password = secrets.token_hex(8)

    def refusal(self, request, repository, action):
        if request.headers.get("Authorization", "").startswith("Basic ") and not self.is_login(request):
            return error(403, "DENIED")
        return super().refusal(request, repository, action)

    def handle(self, request):
        route = ROUTE.match(request.path)
        if not route or request.command not in ("POST", "PUT") or not self.is_login(request):
            return super().handle(request)
        if route[1] not in self.repositories and len(self.repositories) >= self.quota:
            return error(400, "LIMIT_EXCEEDED")
        named = self.repositories.setdefault(route[1], set())
        if "mount=" in request.path and not self.blob_mounting:
            request.path = request.path.partition("?")[0]
        if route[2] == "manifests":
            manifest = json.loads(request.body)
            if len(manifest["layers"]) > 500:
                return error(405, "UNSUPPORTED")
            named.update(blob["digest"] for blob in (manifest["config"], *manifest["layers"]))
        return super().handle(request)

    def delete_empty_repositories(self):
        """`aws ecr delete-repository` for each, without --force."""
        self.repositories = {name: named for name, named in self.repositories.items() if named}

    def assume_role(self, request):
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        if [form.get(k) for k in ("Action", "RoleArn", "WebIdentityToken")] != ["AssumeRoleWithWebIdentity", self.ROLE, self.WEB_TOKEN]:
            return Reply(403, b"<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>")
        return Reply(200, (
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
            f"<SessionToken>{self.session_token}</SessionToken><SecretAccessKey>{self.secret}</SecretAccessKey>"
            "<AccessKeyId>ASIATEST</AccessKeyId>"
            "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>").encode())

    def signature_of(self, request):
        names = ["content-type", "host", "x-amz-date", "x-amz-security-token", "x-amz-target"]
        date = request.headers["x-amz-date"]
        scope = f"{date[:8]}/{self.REGION}/ecr/aws4_request"
        canonical = "\n".join(["POST", request.path, "", *(f"{name}:{request.headers[name]}" for name in names), "",
                               ";".join(names), hashlib.sha256(request.body).hexdigest()])
        key = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            key = hmac.digest(key, part.encode(), "sha256")
        return f"AWS4-HMAC-SHA256 Credential=ASIATEST/{scope}, SignedHeaders={';'.join(names)}, Signature={key.hex()}"

    def get_authorization_token(self, request):
        wanted = {"Authorization": self.signature_of(request), "x-amz-security-token": self.session_token,
                  "x-amz-target": "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken"}
        if any(request.headers.get_all(name) != [value] for name, value in wanted.items()) or len(request.headers.get_all("Host")) != 1:
            return Reply(400, b'{"__type":"InvalidSignatureException"}')
        token = basic(self.user, self.password).removeprefix("Basic ")
        return document({"authorizationData": [{"authorizationToken": token, "expiresAt": time.time() + 12 * 3600}]})

    def service(self, request):
        if request.path.startswith("/store/") and "Authorization" not in request.headers:
            self.downloads += 1
            return self.front.call("GET", request.path.removeprefix("/store"), headers=dict(request.headers))
        handler = {"/sts": self.assume_role, "/ecr": self.get_authorization_token}.get(request.path)
        return handler(request) if handler else Reply(400)

    def get_blob(self, request):
        repository, _, digest = ROUTE.match(request.path).groups()
        if digest not in self.repositories.get(repository, ()):
            return error(404, "BLOB_UNKNOWN")
        return Reply(307, headers={"Location": f"http://{self.front.store_address}:{self.front.server_port}/store{request.path}"})

    def delete_tag(self, repository, tag):
        return Reply(404, b"404 page not found\n")

    delete_digest = delete_tag


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        reply = self.server.registry.handle(self)
        self.server.requests.append((self.command, self.path, reply.status))
        if self.headers.get("User-Agent", "").startswith("cocoon-operator") and reply.status != 401:
            self.server.operator_requests.append((self.command, urllib.parse.unquote(self.path)))
        self.send_response_only(reply.status)
        for name, value in {"Content-Length": len(reply.body), **reply.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(reply.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_PATCH = do_DELETE = answer

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *arguments):
        """Clients try TLS first, which is not worth a line."""


class Front(http.server.ThreadingHTTPServer):
    """The proxy; `registry` is the imitation in use. It listens on all addresses of the test's network namespace, so that
    store_address, one of them, can stand for an object store."""
    request_queue_size = 64

    def __init__(self, cluster, store_address):
        super().__init__(("", 0), Handler)
        self.upstream = urllib.parse.urlsplit(cluster.registry_url).netloc
        self.repositories = cluster.dir / "registry/docker/registry/v2/repositories"
        self.host, self.store_address = f"127.0.0.1:{self.server_port}", store_address
        self.registry, self.requests = Distribution3(self), []
        self.operator_requests = []  # without those that were repeated after a login
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def call(self, method, path, body=None, headers=None):
        connection = http.client.HTTPConnection(self.upstream, timeout=60)
        try:
            connection.request(method, path, body, headers or {"Accept": MANIFEST})
            response = connection.getresponse()
            kept = {name: value for name, value in response.getheaders() if name not in ("Connection", "Transfer-Encoding")}
            return Reply(response.status, response.read(), kept)
        finally:
            connection.close()

    def forward(self, request):
        return self.call(request.command, request.path, request.body, dict(request.headers))

    def untag(self, repository, tag):
        """Distribution 2.8 has no call for this. False when there is no such tag."""
        try:
            shutil.rmtree(self.repositories / repository / "_manifests/tags" / tag)
        except FileNotFoundError:
            return False
        return True

    def tags_of(self, repository, digest):
        tags = []
        for link in (self.repositories / repository).glob("_manifests/tags/*/current/link"):
            with contextlib.suppress(FileNotFoundError):  # deleted meanwhile
                tags += [link.parents[1].name] * (link.read_text() == digest)
        return tags

    def has_manifests(self, repository):
        return (self.repositories / repository / "_manifests").exists()
