"""A stand-in for a host of git repositories and images, on which one login may use everything.

Like Gitea (services/lfs/server.go), it copies a request's Authorization header into the links of an LFS response."""
import json
import posixpath
import re
import time
import urllib.parse

from lab_https import Handler, Request

TOKEN = "issued-token"


class ForgeHandler(Handler):
    """The Site's `repository` is served under every name /OWNER/NAME, and its `responses` gets every body."""

    def respond(self, body=b"", status=200, **headers):
        self.server.responses.append(body)
        super().respond(body, status, **headers)

    def respond_json(self, value, kind="application/json"):
        self.respond(json.dumps(value).encode(), Content_Type=kind)

    def refuse(self, challenge):
        list(self.body_parts())
        self.respond(status=401, WWW_Authenticate=challenge)

    def route(self):
        """As the most lenient server would read the path."""
        path = urllib.parse.unquote(self.headers.get("X-Original-URL", self.path).partition("?")[0])
        return posixpath.normpath(re.sub(";[^/]*", "", path).replace("\\", "/"))

    def serve(self):
        path, credentials = self.route(), tuple(self.headers.get_all("Authorization", []))
        self.server.requests.append(Request(time.monotonic(), path, credentials))
        if path.startswith("/v2") and path != "/v2/token":
            self.serve_registry(credentials)
        elif credentials != (self.server.login,):
            self.refuse('Basic realm="lab"')
        elif path == "/v2/token":
            self.respond_json({"token": TOKEN})
        elif path.endswith("/info/lfs/objects/batch"):
            self.serve_lfs(path.removesuffix("batch"))
        else:
            self.serve_git(self.path)

    do_GET = do_POST = serve

    def serve_registry(self, credentials):
        if credentials == (f"Bearer {TOKEN}",):
            self.respond_json({"name": "team/app", "tags": ["v1"]})
        else:
            self.refuse(f'Bearer realm="https://{self.headers["Host"]}/v2/token",service="lab"')

    def serve_lfs(self, folder):
        batch = json.loads(b"".join(self.body_parts()))
        for each in batch["objects"]:
            each["actions"] = {batch["operation"]: {"href": f"https://{self.headers['Host']}{folder}{each['oid']}",
                                                    "header": {"Authorization": self.headers["Authorization"]}}}
        self.respond_json({"objects": batch["objects"]}, "application/vnd.git-lfs+json")
