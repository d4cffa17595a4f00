"""A stand-in for the model APIs of NAMES, which follows a script. It needs the namespaces of harness.enter()."""
import http.server
import itertools
import json
import ssl
import subprocess
import threading

import harness

ADDRESS, NAMES = "127.0.0.2", ("api.openai.com", "api.anthropic.com", "openrouter.ai")


def openai_reply(reply):
    message = {"content": reply} if isinstance(reply, str) else {"content": None, "tool_calls": [
        {"id": "call", "type": "function", "function": {"name": reply[0], "arguments": json.dumps(reply[1])}}]}
    return {"object": "chat.completion", "created": 0,
            "usage": {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2},
            "choices": [{"index": 0, "message": {"role": "assistant", **message},
                         "finish_reason": "stop" if isinstance(reply, str) else "tool_calls"}]}


def anthropic_reply(reply):
    return {"type": "message", "role": "assistant", "stop_reason": "tool_use",
            "usage": {"input_tokens": 1, "output_tokens": 1},
            "content": [{"type": "tool_use", "id": "call", "name": reply[0], "input": reply[1]}]}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request, steps = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), self.server.steps
        news = str(list(itertools.takewhile(lambda message: message["role"] != "assistant", request["messages"][::-1])))
        if steps and steps[0][0] in news:
            wrap = anthropic_reply if self.path.endswith("/messages") else openai_reply
            status, body = 200, {"id": "reply", "model": request["model"], **wrap(steps.pop(0)[1])}
        else:
            status, body = 400, {"error": {"message": f"the script did not expect {news}"}}
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass


def start(case):
    """Returns a list for the script. A step has words that the model must have been shown since its last reply, and
    its next reply: a text, or the name and arguments of a tool."""
    key, certificate, hosts = (harness.certificate(name) for name in ("model.key", "model.crt", "hosts"))
    harness.request_certificate(key.parent, "model", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext",
                                "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=DNS:{',DNS:'.join(NAMES)}")
    with open("/etc/hosts") as usual:
        hosts.write_text(f"{usual.read()}\n{ADDRESS} {' '.join(NAMES)}\n")
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    case.stack.callback(subprocess.run, ["umount", "/etc/hosts"], check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server = case.stack.enter_context(http.server.ThreadingHTTPServer((ADDRESS, 443), Handler))
    server.socket, server.steps = context.wrap_socket(server.socket, server_side=True), []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    case.stack.callback(server.shutdown)
    return server.steps
