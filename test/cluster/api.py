"""The API server without a kubectl process for each question."""
import http.client
import json
import select
import ssl
import threading
import time

from cluster import Cluster, Mismatch

# The kinds that tests poll, with the path of their collection.
POLLED = {"node": "/api/v1/nodes",
          **{kind: f"/api/v1/namespaces/{{}}/{kind}s" for kind in ("pod", "event")},
          **{kind: f"/apis/cocoonset.cocoonstack.io/v1/namespaces/{{}}/{kind}s"
             for kind in ("cocoonset", "cocoonhibernation", "cocoonsnapshot")}}
# The API server closes a connection that has been idle for 90 s, and a request that crosses that close is lost.
IDLE_SECONDS_MAX = 30


class Api:
    """The API server without a kubectl process for each question: (status, body)."""

    def __init__(self, directory):
        self.context = ssl.create_default_context(cafile=str(directory / "certs/apiserver.crt"))
        self.context.check_hostname = False  # the certificate itself is pinned
        self.port = int((directory / "apiserver.port").read_text())
        self.token = (directory / "tokens.csv").read_text().split(",")[0]
        self.kept = threading.local()

    def connect(self, timeout):
        return http.client.HTTPSConnection("127.0.0.1", self.port, context=self.context, timeout=timeout)

    def call(self, method, path, body=None, content="application/json"):
        """Each thread keeps its connection: with a handshake for each look, tests that poll starve the server."""
        if not hasattr(self.kept, "connection"):
            self.kept.connection = self.connect(60)
        connection = self.kept.connection
        if connection.sock and (time.monotonic() - self.kept.used > IDLE_SECONDS_MAX or select.select([connection.sock], [], [], 0)[0]):
            connection.close()  # the server has hung up since, or soon will; the request connects again
        self.kept.used = time.monotonic()
        try:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": "Bearer " + self.token, "Content-Type": content})
            answer = connection.getresponse()
            text = answer.read()
        except (http.client.HTTPException, OSError) as error:
            connection.close()
            raise OSError(f"{method} {path}: {error}") from error
        return answer.status, json.loads(text) if text.startswith(b"{") else {"message": text.decode()}

    def must(self, method, path, body=None, content="application/json"):
        status, answer = self.call(method, path, body, content)
        if status >= 300:
            raise Mismatch(f"{method} {path}: {status} {answer.get('message')}")
        return answer

    def merge(self, path, patch):
        return self.must("PATCH", path, patch, "application/merge-patch+json")

    def get(self, path):
        """None when it is not there."""
        status, answer = self.call("GET", path)
        if status == 404:
            return None
        if status >= 300:
            raise Mismatch(f"GET {path}: {status} {answer.get('message')}")
        return answer

    def watch(self, path):
        connection = self.connect(3600)
        connection.request("GET", path, headers={"Authorization": "Bearer " + self.token})
        answer = connection.getresponse()
        while line := answer.readline():
            yield json.loads(line)


class ApiCluster(Cluster):
    """Reads the usual objects without kubectl, which costs a test that polls most of its time."""

    def start_servers(self):
        super().start_servers()
        self.api = Api(self.dir / "kube")

    def get(self, *words):
        """KIND [NAME] [-n NAMESPACE] gives what kubectl would. Other forms are left to it."""
        (kind, *name), namespace = (words[:-2], words[-1]) if words[-2:-1] == ("-n",) else (words, "default")
        path = POLLED.get(kind.removesuffix("s"))
        if not path or len(name) > 1 or any(word.startswith("-") for word in name):
            return super().get(*words)
        found = self.api.must("GET", "/".join([path.format(namespace), *name]))
        for item in found.get("items", [found]):
            item.update(apiVersion=found["apiVersion"], kind=found["kind"].removesuffix("List"))
            item["metadata"].pop("managedFields", None)
        return found

    def cocoonset(self, name, namespace="default"):
        return self.api.must("GET", f"/apis/cocoonset.cocoonstack.io/v1/namespaces/{namespace}/cocoonsets/{name}")

    def pods(self, namespace="default"):
        return {p["metadata"]["name"]: p for p in self.api.must("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]}
