"""An imitation of Hetzner Cloud's API, written from its reference. It runs on 10.0.0.4, and routes that host's packets.

Server N is the host 10.0.0.N. Floating IP N is 198.51.100.N, and number 64 is an IPv6 network. Network 7 has all servers.
A test sets the fields of `Switches` with `POST /switches`. Each request is a line on standard output.
"""

import dataclasses
import http.server
import json
import re
import subprocess
import threading
import time
import urllib.parse

WRITING_TOKEN, READING_TOKEN = "w" * 64, "r" * 64
NETWORK, IPV6_ID, BUDGET, PAGE_MAX, ALIASES_MAX = 7, 64, 3600, 50, 5
WHEN = "2027-01-01T00:00:00+00:00"
LOCATION = {"id": 1, "name": "test", "network_zone": "eu-central"}
STATUS = {
    "unauthorized": 401, "forbidden": 403, "resource_limit_exceeded": 403, "not_found": 404, "conflict": 409,
    "invalid_input": 422, "floating_ip_assigned": 422, "ip_not_available": 422, "locked": 423, "protected": 423,
    "resource_locked": 423, "rate_limit_exceeded": 429, "server_error": 500, "maintenance": 503,
}


@dataclasses.dataclass
class Switches:
    """What the reference leaves open, and faults."""

    action_seconds: float = 1
    actions_fail: bool = False
    assigning_locks_server: bool = False
    needs_unassigning: bool = False
    blocked: bool = False
    # The requests that are left. One is added each second.
    budget: float = BUDGET
    # The next `fault_count` requests whose line contains `fault_in` get this error code, or `html`, `empty`, `redirect`, `echo`, `drop`.
    fault: str = ""
    fault_in: str = ""
    fault_count: int = 0
    # This host's changes wait.
    hold: str = ""


class ApiError(Exception):
    """An error code."""


switches, mutex, refilled = Switches(), threading.RLock(), time.monotonic()
floating: dict[int, int | None] = dict.fromkeys([*range(1, 41), IPV6_ID])
# The hosts come last, on the second page.
aliases: dict[int, list[str]] = {server: [] for server in [*range(101, 161), 1, 2, 3]}
actions: dict[int, dict] = {}
locks: set[tuple[str, object]] = set()


def floating_ip(number: int) -> dict:
    is_ipv6 = number == IPV6_ID
    return {
        "id": number, "name": f"ip{number}", "created": WHEN, "home_location": LOCATION, "server": floating[number],
        "ip": "2001:db8:0:f::/64" if is_ipv6 else f"198.51.100.{number}", "type": "ipv6" if is_ipv6 else "ipv4",
        "blocked": switches.blocked, "dns_ptr": [], "labels": {}, "protection": {"delete": True},
    }


def server(number: int) -> dict:
    return {
        "id": number, "name": f"server{number}", "created": WHEN, "status": "running", "labels": {},
        "server_type": {"id": 1, "name": "test"}, "location": LOCATION,
        # Server 3 has only IPv6 in public.
        "public_net": {
            "ipv4": None if number == 3 else {"ip": f"203.0.113.{number}"},
            "ipv6": {"ip": f"2001:db8:{number}::/64"},
            "floating_ips": [ip for ip, owner in floating.items() if owner == number],
        },
        "private_net": [{"network": NETWORK, "ip": f"10.0.0.{number}", "alias_ips": aliases[number]}],
    }


def network(number: int) -> dict:
    return {"id": number, "name": "private", "created": WHEN, "ip_range": "10.0.0.0/16", "servers": list(aliases)}


def route(destination: str, owner: int | None) -> None:
    gateway = f"fd00::{owner}" if ":" in destination else f"10.0.0.{owner}"
    words = [destination, "via", gateway] if owner else ["unreachable", destination]
    subprocess.run(["ip", "route", "replace", *words], check=True)


def start_action(command: str, needs: set, effect) -> dict:
    if needs & locks:
        raise ApiError("locked")
    locks.update(needs)
    number, fails = len(actions) + 1, switches.actions_fail
    action = actions[number] = {"id": number, "command": command, "status": "running", "progress": 0, "started": WHEN, "error": None}

    def finish() -> None:
        with mutex:
            locks.difference_update(needs)
            if fails:
                action.update(status="error", error={"code": "action_failed", "message": "Action failed"})
            else:
                effect()
                action.update(status="success", progress=100)

    threading.Timer(switches.action_seconds, finish).start()
    return {"action": action}


def assign(number: int, owner: int | None) -> dict:
    if owner and owner not in aliases:
        raise ApiError("not_found")
    if owner and floating[number] and switches.needs_unassigning:
        raise ApiError("floating_ip_assigned")

    def effect() -> None:
        floating[number] = owner
        route(floating_ip(number)["ip"], owner)

    needs = {("floating_ip", number)} | ({("server", owner)} if owner and switches.assigning_locks_server else set())
    return start_action("assign_floating_ip" if owner else "unassign_floating_ip", needs, effect)


def change_aliases(number: int, request: dict) -> dict:
    new, old = request["alias_ips"], aliases[number]
    if request["network"] != NETWORK or len(new) > ALIASES_MAX:
        raise ApiError("invalid_input")
    added = set(new) - set(old)
    if any(added.intersection(others) for others in aliases.values()) or any(("alias", one) in locks for one in added):
        raise ApiError("ip_not_available")

    def effect() -> None:
        aliases[number] = new
        for address in set(old) ^ set(new):
            route(address, number if address in new else None)

    return start_action("change_alias_ips", {("server", number)} | {("alias", one) for one in added}, effect)


def page_of(name: str, items: list, query: dict) -> dict:
    size, page = min(PAGE_MAX, int(query.get("per_page", 25))), int(query.get("page", 1))
    last = max(1, -(-len(items) // size))
    pagination = {"page": page, "per_page": size, "last_page": last, "next_page": page + 1 if page < last else None}
    return {name: items[(page - 1) * size : page * size], "meta": {"pagination": pagination}}


def answer(method: str, url: str, token: str, body: bytes) -> dict:
    global refilled
    now = time.monotonic()
    switches.budget, refilled = min(BUDGET, switches.budget + now - refilled), now
    if switches.budget < 1:
        raise ApiError("rate_limit_exceeded")
    switches.budget -= 1
    if token not in (WRITING_TOKEN, READING_TOKEN):
        raise ApiError("unauthorized")
    if method != "GET" and token == READING_TOKEN:
        raise ApiError("forbidden")
    path, _, query = url.partition("?")
    kinds = {
        "floating_ips": (floating, floating_ip), "servers": (aliases, server), "actions": (actions, actions.get),
        "networks": ([NETWORK], network),
    }
    match = re.fullmatch(r"/v1/(\w+)(?:/(\d+))?(?:/actions/(\w+))?", path)
    if not match or match[1] not in kinds:
        raise ApiError("not_found")
    (known, show), number = kinds[match[1]], match[2] and int(match[2])
    if number is None:
        return page_of(match[1], [show(one) for one in known], dict(urllib.parse.parse_qsl(query)))
    match method, match[1], match[3]:
        case _ if number not in known:
            pass
        case "GET", kind, None:
            return {kind.removesuffix("s"): show(number)}
        case "PUT", "servers", None if json.loads(body) == {}:
            return {"server": server(number)}
        case "POST", "floating_ips", "assign":
            return assign(number, json.loads(body)["server"])
        case "POST", "floating_ips", "unassign":
            return assign(number, None)
        case "POST", "servers", "change_alias_ips":
            return change_aliases(number, json.loads(body))
    raise ApiError("not_found")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        global refilled
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        line = f"{self.client_address[0]} {self.command} {self.path} {body.decode().strip()}".strip()
        if self.path == "/switches":
            with mutex:
                vars(switches).update(json.loads(body))
                refilled = time.monotonic()
            return self.send(200, "{}")
        is_held = lambda: self.command == "POST" and switches.hold == self.client_address[0]
        if is_held():
            print(line, "held", flush=True)
        while is_held():
            time.sleep(0.05)
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        with mutex:
            try:
                if switches.fault_count > 0 and switches.fault_in in line:
                    switches.fault_count -= 1
                    raise ApiError(switches.fault)
                text, code = json.dumps(answer(self.command, self.path, token, body)), "ok"
            except ApiError as error:
                code = error.args[0]
                text = json.dumps({"error": {"code": code, "message": f"bad token {token}" if code == "echo" else "as the test wants"}})
            print(line, code, flush=True)
        match code:
            case "ok":
                self.send(201 if self.command == "POST" else 200, text)
            case "html":
                self.send(200, "<html>Maintenance</html>")
            case "empty":
                self.send(200, "{}")
            case "redirect":
                self.send(302, "")
            case "drop":
                pass
            case _:
                self.send(STATUS.get(code, 400), text)

    do_POST = do_PUT = do_GET

    def send(self, status: int, text: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.send_header("RateLimit-Limit", str(BUDGET))
        self.send_header("RateLimit-Remaining", str(int(switches.budget)))
        self.send_header("RateLimit-Reset", str(int(time.time() + BUDGET - switches.budget)))
        if status == 302:
            self.send_header("Location", "/redirected")
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


Server(("10.0.0.4", 8900), Handler).serve_forever()
