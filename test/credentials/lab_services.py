"""Stand-ins for what the manual's recipes contact, apart from git: a model, a registry and a web page."""
import json
import time

from lab_https import Handler, Request


class ModelHandler(Handler):
    """Chat Completions for the Site's `login`. It reads README.md, and copies what it was told about that into a new file.
    Before that it is overloaded once, makes a malformed call, and starts a background process. It ends with the Site's `last_command`
    and `last_status`. The Site's `responses` gets every body."""

    def do_POST(self):
        credentials, messages = tuple(self.headers.get_all("Authorization", [])), json.loads(b"".join(self.body_parts()))["messages"]
        self.server.requests.append(Request(time.monotonic(), self.path, credentials))
        if (self.path, credentials) != ("/v1/chat/completions", (self.server.login,)):
            self.respond(status=401)
            return
        results = {each["tool_call_id"]: each["content"] for each in messages if each["role"] == "tool"}
        if len(self.server.requests) == 1:
            self.respond(status=429)
            return
        if "malformed" not in results:
            reply = self.tool_call("malformed", None)
        elif "read" not in results:
            reply = self.tool_call("read", "sleep 9999 & cat README.md")
        elif "write" not in results:
            reply = self.tool_call("write", f"echo {results['read'].split()[0]} > CHANGELOG.md; {self.server.last_command}")
        else:
            reply = {"content": f"Done: {messages[0]['content']}"}
        self.server.responses.append(json.dumps({"choices": [{"message": {"role": "assistant", **reply}}]}).encode())
        self.respond(self.server.responses[-1], self.server.last_status if reply["content"] else 200, Content_Type="application/json")

    @staticmethod
    def tool_call(name, command):
        function = {"name": "shell", "arguments": json.dumps({"command": command})}
        return {"content": None, "tool_calls": [{"id": name, "type": "function", "function": function}]}


class ImageHandler(Handler):
    """A registry without logins, which has the Site's OCI `layout` under every name and tag."""

    def do_GET(self):
        self.server.requests.append(Request(time.monotonic(), self.path, ()))
        [manifest] = json.loads((self.server.layout / "index.json").read_text())["manifests"]
        digest = manifest["digest"] if "/manifests/" in self.path else self.path.rpartition("/")[2]
        content = (self.server.layout / "blobs" / digest.replace(":", "/")).read_bytes() if digest else b""
        self.respond(content, Content_Type=manifest["mediaType"])


class PageHandler(Handler):
    """A script gives the page the server's `colour`."""

    def do_GET(self):
        page = f"<!DOCTYPE html><h1>A page</h1><script>document.body.style.background = '#{self.server.colour}'</script>"
        self.respond(page.encode(), Content_Type="text/html")
