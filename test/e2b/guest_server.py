"""A web server on a guest's port 8000, for cases_ports.py."""
import base64
import hashlib
import http.server
import json
import urllib.parse


class Handler(http.server.BaseHTTPRequestHandler):
    def websocket(self):
        """Echoes each frame, without its mask."""
        digest = hashlib.sha1(self.headers["Sec-WebSocket-Key"].encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11")
        self.wfile.write(b"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\n"
                         b"Sec-WebSocket-Accept: %s\r\n\r\n\x81\x05hello" % base64.b64encode(digest.digest()))
        while head := self.rfile.read(2):
            length = self.rfile.read({126: 2, 127: 8}.get(head[1] & 127, 0))
            size, mask = int.from_bytes(length, "big") or head[1] & 127, self.rfile.read(4)
            data = int.from_bytes(self.rfile.read(size), "big") ^ int.from_bytes((mask * size)[:size], "big")
            self.wfile.write(bytes([head[0], head[1] & 127]) + length + data.to_bytes(size, "big"))
            if head[0] & 15 == 8:
                return

    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path == "/socket":
            self.websocket()
        elif path in ("/raw", "/endless"):
            self.wfile.write(urllib.parse.unquote_to_bytes(query))
            while path == "/endless":
                self.wfile.write(b"x" * 65536)
        else:
            headers = {name.lower(): value for name, value in self.headers.items()}
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps({"path": self.path, **headers}).encode())

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_chunked = "Transfer-Encoding" in self.headers
        while is_chunked and (chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]):
            body += chunk
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
