"""An imitation of a cloud's pass-through load balancer. It runs on 10.0.0.4, and routes that host's packets for the front end.

Usage: pass_through_balancer.py gcp|azure FRONT-END PORT PATH INTERVAL THRESHOLD

GCP sends its probes through each host to the front end's address, and uses all hosts while none is healthy.
Azure sends them to each host's own address, and then uses none. Each change of the healthy hosts is a line on standard output.
"""

import socket
import subprocess
import sys
import threading
import time

cloud, front_end, port, path = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
interval, threshold = float(sys.argv[5]), int(sys.argv[6])
HOSTS = [1, 2, 3]
healthy: set[int] = set()
mutex = threading.Lock()


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def steer() -> None:
    targets = healthy or (HOSTS if cloud == "gcp" else [])
    next_hops = " ".join(f"nexthop via 10.0.0.{host}" for host in targets)
    ip(f"route replace {front_end} {next_hops}" if targets else f"route replace unreachable {front_end}")
    print("healthy:", *sorted(healthy), flush=True)


def passes(host: int) -> bool:
    try:
        with socket.socket() as probe:
            probe.settimeout(interval)
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, host)
            probe.connect((front_end if cloud == "gcp" else f"10.0.0.{host}", port))
            probe.sendall(f"GET {path} HTTP/1.1\r\nHost: probe\r\n\r\n".encode())
            return probe.recv(12).endswith(b" 200")
    except OSError:
        return False


def watch(host: int) -> None:
    ip(f"route add {front_end} via 10.0.0.{host} table {host}")
    ip(f"rule add fwmark {host} table {host}")
    contrary = 0
    while True:
        began = time.monotonic()
        contrary = contrary + 1 if passes(host) != (host in healthy) else 0
        if contrary == threshold:
            with mutex:
                healthy.symmetric_difference_update({host})
                steer()
            contrary = 0
        time.sleep(max(0, began + interval - time.monotonic()))


steer()
for number in HOSTS:
    threading.Thread(target=watch, args=(number,)).start()
    # A real balancer's probes are not in step either.
    time.sleep(interval / len(HOSTS))
