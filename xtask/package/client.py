"""A client and an observer of virtual IPs, for the trials. Arguments: an interface, a log file, the addresses.

Every 20 ms it pings each address, and asks by ARP who has it. It appends to the log `gap ADDRESS MS` when an address answers
after more than 100 ms of silence, `twice ADDRESS MAC MAC` when two hosts answer one ARP request, `moved ADDRESS` when another
host answers than before, and `alive` every second while all addresses answer.
"""

import socket
import struct
import sys
import time

interface, log, *addresses = sys.argv[1:]
log = open(log, "a", buffering=1)
icmp = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
arp = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
arp.bind((interface, 0x0806))
mac = arp.getsockname()[4]
icmp.setblocking(False)
arp.setblocking(False)
ECHO_REQUEST = struct.pack("!BBHI", 8, 0, 0xF7FF, 0)
# From 0.0.0.0, so that it changes no neighbour table.
ARP_REQUEST = b"\xff" * 6 + mac + struct.pack("!HHHBBH", 0x0806, 1, 0x0800, 6, 4, 1) + mac + bytes(10)


def received(source):
    while True:
        try:
            yield source.recv(100)
        except BlockingIOError:
            return


answered = {}
last_holders = {}
alive = 0
while True:
    asked = time.monotonic()
    for address in addresses:
        arp.send(ARP_REQUEST + socket.inet_aton(address))
        try:
            icmp.sendto(ECHO_REQUEST, (address, 0))
        except OSError:
            pass
    time.sleep(0.02)
    for packet in received(icmp):
        address = socket.inet_ntoa(packet[12:16])
        if packet[20] == 0 and address in addresses:
            gap = asked - answered.get(address, asked)
            if gap > 0.1:
                print("gap", address, round(gap * 1000), file=log)
            answered[address] = asked
    holders = {}
    for frame in received(arp):
        if frame[21] == 2 and frame[38:42] == bytes(4):
            holders.setdefault(socket.inet_ntoa(frame[28:32]), set()).add(frame[22:28].hex(":"))
    for address, macs in holders.items():
        if len(macs) > 1:
            print("twice", address, *macs, file=log)
        if last_holders.get(address, macs) != macs:
            print("moved", address, file=log)
        last_holders[address] = macs
    if asked - alive > 1 and all(answered.get(address) == asked for address in addresses):
        alive = asked
        print("alive", file=log)
