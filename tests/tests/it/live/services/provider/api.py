"""api.py DIRECTORY: a mock of the floating addresses of Hetzner Cloud and DigitalOcean.

It has their published paths, replies and errors. An assignment is an action that takes two seconds
and locks the address. Each request is a line in DIRECTORY/requests. Tests use /control/COMMAND.
"""

import glob
import json
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

DIRECTORY = Path(sys.argv[1])
TOKEN = (DIRECTORY / "token").read_text()
SERVERS = {101: "iscsi1", 102: "iscsi2"}
ID, ADDRESS = 4711, "203.0.113.5"

# The status and name of each error, at Hetzner and at DigitalOcean.
ERRORS = {
    "token": ((401, "unauthorized"), (401, "unauthorized")),
    "path": ((404, "not_found"), (404, "not_found")),
    "input": ((422, "invalid_input"), (422, "unprocessable_entity")),
    "assigned": ((422, "floating_ip_assigned"), (422, "unprocessable_entity")),
    "locked": ((423, "locked"), (422, "unprocessable_entity")),
    "limit": ((429, "rate_limit_exceeded"), (429, "too_many_requests")),
}


class Refusal(Exception):
    pass


class Cloud:
    def __init__(self) -> None:
        self.server: int | None = None
        self.action = threading.Lock()
        # Hetzner refills one of 3600 requests per second, and DigitalOcean a little more.
        self.remaining, self.counted_at = 3600.0, time.monotonic()
        self.mode = "normal"
        self.released = threading.Event()

    def count(self) -> None:
        now = time.monotonic()
        self.remaining = min(3600, self.remaining + now - self.counted_at)
        self.counted_at = now
        if self.mode == "exhausted":
            self.remaining = 0
        if self.remaining < 1:
            raise Refusal("limit")
        self.remaining -= 1

    def assign(self, server: Any) -> None:
        if self.mode == "hold":
            self.mode = "holding"
            self.released.wait()
        if server not in SERVERS:
            raise Refusal("input")
        if server == self.server and not self.action.locked():
            raise Refusal("assigned")
        if not self.action.acquire(blocking=False):
            raise Refusal("locked")
        threading.Timer(2, self.finish, [server]).start()

    def finish(self, server: int | None) -> None:
        self.server = server
        self.action.release()

    def control(self, command: str) -> str:
        if command == "release":
            self.released.set()
        elif command == "lock":
            self.action.acquire()
        elif command == "unlock":
            self.action.release()
        elif command == "unassign":
            self.server = None
        elif command != "state":
            self.mode = command
        return f"{self.mode} {SERVERS.get(self.server or 0)}"

    def get(self, path: str) -> Any:
        path, _, name = path.partition("?name=")
        found = [{"id": key, "name": it} for key, it in SERVERS.items() if name in ("", it)]
        if path == "/v1/servers":
            own = {self.server: [ID]}
            nets = [{"floating_ips": own.get(int(str(it["id"])), [])} for it in found]
            return {"servers": [{**it, "public_net": net} for it, net in zip(found, nets)]}
        if path == "/v2/droplets":
            return {"droplets": found}
        if path == f"/v2/reserved_ips/{ADDRESS}":
            droplet = self.server and {"id": self.server, "name": SERVERS[self.server]}
            locked = self.action.locked()
            return {"reserved_ip": {"ip": ADDRESS, "droplet": droplet, "locked": locked}}
        raise Refusal("path")

    def post(self, path: str, body: Any) -> Any:
        if path == f"/v1/floating_ips/{ID}/actions/assign":
            self.assign(body.get("server"))
            return {"action": {"id": 1, "command": "assign_floating_ip", "status": "running"}}
        if path == f"/v2/reserved_ips/{ADDRESS}/actions" and body.get("type") == "assign":
            self.assign(body.get("droplet_id"))
            return {"action": {"id": 1, "type": "assign_ip", "status": "in-progress"}}
        raise Refusal("path")


def is_token_visible() -> bool:
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        try:
            if TOKEN.encode() in Path(path).read_bytes():
                return True
        except OSError:
            continue
    return False


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> tuple[int, Any]:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        given = self.headers["Authorization"]
        try:
            CLOUD.count()
            if given != f"Bearer {TOKEN}" or CLOUD.mode == "revoked":
                raise Refusal("token")
            if CLOUD.mode == "silent":
                threading.Event().wait()
            if self.command == "GET":
                return 200, CLOUD.get(self.path)
            if self.headers["Content-Type"] != "application/json":
                raise Refusal("input")
            return 201, CLOUD.post(self.path, json.loads(body))
        except Refusal as why:
            hetzner, ocean = ERRORS[why.args[0]]
            if self.path.startswith("/v1/"):
                return hetzner[0], {"error": {"code": hetzner[1], "message": hetzner[1]}}
            return ocean[0], {"id": ocean[1], "message": ocean[1]}

    def do_GET(self) -> None:
        if self.path.startswith("/control/"):
            status, reply = 200, CLOUD.control(self.path.removeprefix("/control/"))
        else:
            leak = " LEAK" if is_token_visible() else ""
            status, reply = self.answer()
            with open(DIRECTORY / "requests", "a") as log:
                print(f"{self.client_address[0]} {self.command} {status}{leak}", file=log)
        # The sender of a late call is gone.
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("RateLimit-Remaining", str(int(CLOUD.remaining)))
            self.end_headers()
            self.wfile.write(json.dumps(reply).encode())

    do_POST = do_GET

    def log_message(self, format: str, *args: Any) -> None:
        pass


CLOUD = Cloud()
ThreadingHTTPServer(("192.168.10.13", 8080), Handler).serve_forever()
