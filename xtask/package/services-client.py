"""A client of PostgreSQL, Postfix or nginx, for `services-trial`. Arguments: the service, its address, and optionally a log file.

Each server has `hostN` in its first answer. Without a log file, the client asks once and prints N, or exits with 1. With one,
it asks every 50 ms, and appends the time of each answer in milliseconds.
"""

import re
import socket
import struct
import sys
import threading
import time

STARTUP = struct.pack("!HH", 3, 0) + b"user\0postgres\0\0"
# The port, the request, and what ends the session.
PROTOCOLS = {
    "postgresql": (5432, struct.pack("!I", 4 + len(STARTUP)) + STARTUP, b"X\0\0\0\4"),
    "postfix": (25, b"", b"QUIT\r\n"),
    "nginx": (80, b"GET / HTTP/1.0\r\n\r\n", b""),
}
service, address, *log_file = sys.argv[1:]
port, request, goodbye = PROTOCOLS[service]


def ask():
    try:
        # Less than a second, after which TCP would try again and hide a failure.
        with socket.create_connection((address, port), timeout=0.9) as server:
            server.settimeout(3)
            server.sendall(request)
            answer = b""
            while more := server.recv(4096):
                answer += more
                if host := re.search(rb"host(\d)", answer):
                    server.sendall(goodbye)
                    return int(host[1])
    except OSError:
        pass
    return None


def record(log):
    if ask():
        log.write(b"%d\n" % (time.monotonic() * 1000))


if log_file:
    log = open(log_file[0], "ab", buffering=0)
    while True:
        # A request that gets no answer does not delay the next one.
        threading.Thread(target=record, args=(log,), daemon=True).start()
        time.sleep(0.05)
elif host := ask():
    print(host)
else:
    sys.exit(1)
