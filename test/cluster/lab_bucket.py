"""One S3 bucket in memory, with the requests that `rclone mount` makes. It checks the key id, but no signature."""
import email.utils
import hashlib
import http.server
import re
import threading
import urllib.parse
from xml.sax.saxutils import escape

NAME, KEY_ID = "shared", "test-key"


def etag(content):
    return f'"{hashlib.md5(content).hexdigest()}"'


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # so a guest has open connections when it is paused

    def respond(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    def list_objects(self, prefix):
        items = "".join(f"<Contents><Key>{escape(key)}</Key><Size>{len(content)}</Size><ETag>{etag(content)}</ETag>"
                        "<LastModified>1970-01-01T00:00:00Z</LastModified></Contents>"
                        for key, content in sorted(self.server.objects.items()) if key.startswith(prefix))
        self.respond(200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{items}</ListBucketResult>".encode())

    def send_object(self, content):
        headers = {"ETag": etag(content), "Last_Modified": email.utils.formatdate(0, usegmt=True)}
        if not (wanted := re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("Range", ""))):
            return self.respond(200, content, **headers)
        first, last = int(wanted[1]), min(int(wanted[2] or len(content)), len(content) - 1)
        self.respond(206, content[first:last + 1], Content_Range=f"bytes {first}-{last}/{len(content)}", **headers)

    def serve(self):
        url, objects = urllib.parse.urlsplit(self.path), self.server.objects
        bucket, _, key = urllib.parse.unquote(url.path[1:]).partition("/")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if f"Credential={KEY_ID}/" not in f"{self.headers['Authorization']} {urllib.parse.unquote(url.query)}":
            self.respond(403)
        elif bucket != NAME or (key and self.command != "PUT" and key not in objects):
            self.respond(404)
        elif not key:
            self.list_objects(dict(urllib.parse.parse_qsl(url.query)).get("prefix", ""))
        elif self.command == "PUT":
            objects[key] = body
            self.respond(200, ETag=etag(body))
        else:
            self.send_object(objects[key])

    do_GET = do_HEAD = do_PUT = serve

    def log_message(self, *_):
        pass


def serve_bucket(machine, address):
    """Returns the server, whose `objects` maps keys to bytes. The caller shuts it down."""
    with machine.entered():
        server = http.server.ThreadingHTTPServer(address, Handler)
    server.objects = {}
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server
