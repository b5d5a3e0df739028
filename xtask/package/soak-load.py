"""The load of `soak-trial`. Arguments: the web server's virtual IP, then the hosts' addresses.

It keeps 200 idle connections to the web server, and replaces ten of them every second. Each host has five viewers of its status page,
a Prometheus and a load balancer. Every second it prints how many connections and answers it has had. It exits if a host
gives none of those answers for a minute.
"""

import collections
import http.client
import socket
import sys
import threading
import time

IDLE, REPLACED, VIEWERS = 200, 10, 5
SILENCE_MAX = 60

web, *hosts = sys.argv[1:]
answers: collections.Counter[str] = collections.Counter()
last_answers: dict[tuple[str, str], float] = {}


def poll(host: str, port: int, path: str, pause: float) -> None:
    while True:
        server = http.client.HTTPConnection(host, port, timeout=2)
        try:
            # A browser keeps its connection for a while.
            for _ in range(10):
                server.request("GET", path)
                response = server.getresponse()
                response.read()
                if response.status == 200 or (response.status == 503 and path.startswith("/holder/")):
                    answers[path] += 1
                    last_answers[host, path] = time.monotonic()
                time.sleep(pause)
        except (OSError, http.client.HTTPException):
            time.sleep(pause)
        server.close()


for host in hosts:
    targets = [(4381, "/status.json", 1)] * VIEWERS + [(4381, "/", 5), (4380, "/metrics", 5), (4382, f"/holder/{web}", 0.5)]
    for port, path, pause in targets:
        last_answers[host, path] = time.monotonic()
        threading.Thread(target=poll, args=(host, port, path, pause), daemon=True).start()

idle: collections.deque[socket.socket] = collections.deque()
opened = 0
while True:
    try:
        for _ in range(REPLACED):
            idle.append(socket.create_connection((web, 80), timeout=1))
            opened += 1
    except OSError:
        pass
    while len(idle) > IDLE:
        idle.popleft().close()
    for (host, path), last in last_answers.items():
        if time.monotonic() - last > SILENCE_MAX:
            sys.exit(f"{host} has not answered {path} for {SILENCE_MAX} s")
    print(f"{opened} connections, {answers['/status.json']} views of the status, {answers.total()} answers", flush=True)
    time.sleep(1)
