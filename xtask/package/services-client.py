"""A client of the servers in `services-trial`. Arguments: the service, its address, and optionally a log file.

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
TXT_QUERY = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + b"\3who\4test\0" + struct.pack("!HH", 16, 1)
# The port, the request, and what ends the session; `None` for UDP.
PROTOCOLS = {
    "postgresql": (5432, struct.pack("!I", 4 + len(STARTUP)) + STARTUP, b"X\0\0\0\4"),
    "postfix": (25, b"", b"QUIT\r\n"),
    "nginx": (80, b"GET / HTTP/1.0\r\n\r\n", b""),
    "ssh": (22, b"", b""),
    "dnsmasq": (53, TXT_QUERY, None),
    "tftpd-hpa": (69, b"\0\1who\0octet\0", None),
}
service, address, *log_file = sys.argv[1:]
port, request, goodbye = PROTOCOLS[service]


def ask_by_udp():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(0.3)
        client.sendto(request, (address, port))
        answer, server = client.recvfrom(4096)
        if service == "tftpd-hpa":
            client.sendto(b"\0\4\0\1", server)
    host = re.search(rb"host(\d)", answer)
    return host and int(host[1])


def ask():
    try:
        if goodbye is None:
            return ask_by_udp()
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
