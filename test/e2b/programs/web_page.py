"""Runs in a guest: a page, and a WebSocket that returns one short message in upper case."""
import base64
import hashlib
import http.server
import socketserver

PAGE = b"""<!doctype html><title>A guest's page</title><output></output><script>
const socket = new WebSocket(`wss://${location.host}/socket`, "shout"), output = document.querySelector("output")
socket.onopen = () => socket.send("from the browser")
socket.onmessage = (event) => output.textContent = `${socket.protocol}: ${event.data}`
socket.onclose = (event) => output.textContent ||= `closed with ${event.code}`
</script>"""
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, status, headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self):
        if self.path != "/socket":
            self.respond(200, {"Content-Type": "text/html", "Content-Length": len(PAGE)})
            self.wfile.write(PAGE)
            return
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode()).digest()
        self.respond(101, {"Upgrade": "websocket", "Connection": "Upgrade",
                           "Sec-WebSocket-Accept": base64.b64encode(digest).decode(),
                           "Sec-WebSocket-Protocol": self.headers["Sec-WebSocket-Protocol"]})
        length, mask = self.rfile.read(2)[1] & 0x7F, self.rfile.read(4)
        message = bytes(byte ^ mask[index % 4] for index, byte in enumerate(self.rfile.read(length)))
        self.wfile.write(bytes([0x81, length]) + message.upper())
        self.rfile.read(1)  # until the browser leaves
        self.close_connection = True


socketserver.ThreadingTCPServer(("127.0.0.1", 8000), Handler).serve_forever()
