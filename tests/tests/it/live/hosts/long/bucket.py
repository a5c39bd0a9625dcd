"""A mock of S3 on port 9000, for the commands that hand its credentials around.

It accepts the key ids in /run/bucket-keys. The bucket "careless" ignores the conditions of a write.
"""
import hashlib
import http.server
import threading

objects: dict[str, bytes] = {}
lock = threading.Lock()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status: int, content: bytes | None = None) -> None:
        body = content if content and self.command == "GET" else b""
        if status == 404:
            body = b"<Error><Code>NoSuchKey</Code></Error>"
        self.send_response(status)
        if content:
            self.send_header("ETag", tag(content))
            self.send_header("Last-Modified", self.date_time_string())
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def is_known(self) -> bool:
        with open("/run/bucket-keys") as keys:
            login = self.headers.get("Authorization", "")
            return any(f"Credential={key}/" in login for key in keys.read().split())

    def do_GET(self) -> None:
        if not self.is_known():
            return self.reply(403)
        content = objects.get(self.path)
        self.reply(200 if content else 404, content)

    def do_PUT(self) -> None:
        content = self.rfile.read(int(self.headers["Content-Length"]))
        if not self.is_known():
            return self.reply(403)
        with lock:
            old = objects.get(self.path)
            is_stale = self.headers.get("If-Match") != (tag(old) if old else None)
            if is_stale and not self.path.startswith("/careless/"):
                return self.reply(412)
            objects[self.path] = content
        self.reply(200, content)


def tag(content: bytes) -> str:
    return f'"{hashlib.sha256(content).hexdigest()}"'


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


Server(("", 9000), Handler).serve_forever()
