"""An imitation of a cloud's virtual network, which answers ARP requests itself. It leaves the hosts' own addresses to the bridge.

Usage: answering_network.py MAC ADDRESS[/PREFIX] all|broadcasts
"""

import ipaddress
import socket
import sys

mac, network = bytes.fromhex(sys.argv[1].replace(":", "")), ipaddress.ip_network(sys.argv[2])
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0806))
link.bind(("eth0", 0))
print("listening", flush=True)
while True:
    frame = link.recv(128)
    asker, source, target = frame[22:28], frame[28:32], frame[38:42]
    is_wanted = sys.argv[3] == "all" or frame[:6] == b"\xff" * 6
    if frame[21] == 1 and ipaddress.ip_address(target) in network and is_wanted:
        link.send(asker + mac + frame[12:21] + b"\2" + mac + target + asker + source)
        print("answered", flush=True)
