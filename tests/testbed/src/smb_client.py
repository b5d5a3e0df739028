"""An SMB client for the testbed, on Samba's own client library: smb_client.py open|write ADDRESS FILE [SLOT]

open   opens and closes the file over and over, reconnects after an error, and prints a line for each success
write  waits until it can open the file exclusively, then counts up in 8 bytes at SLOT, until the first error
"""

import sys
import time

from samba import NTSTATUSError, credentials
from samba.samba3 import libsmb_samba_internal as libsmb
from samba.samba3 import param

READ_AND_WRITE, SHARE_ALL, SHARE_NOTHING, OPEN_OR_CREATE = 0x3, 0x7, 0x0, 3
SHARING_VIOLATION = 0xC0000043
PAUSE = 0.05

mode, address, name = sys.argv[1:4]
settings = param.get_context()
settings.load("/dev/null")
guest = credentials.Credentials()
guest.guess(settings)
guest.set_anonymous()


def connect():
    connection = libsmb.Conn(address, "files", settings, guest)
    # As long as Windows waits for a response.
    connection.settimeout(60_000)
    return connection


def wait_and_open(connection, sharing):
    while True:
        try:
            return connection.create(
                name, DesiredAccess=READ_AND_WRITE, ShareAccess=sharing, CreateDisposition=OPEN_OR_CREATE
            )
        except NTSTATUSError as error:
            if error.args[0] & 0xFFFFFFFF != SHARING_VIOLATION:
                raise
            print("refused", flush=True)
        time.sleep(PAUSE)


while True:
    try:
        connection = connect()
        while mode == "open":
            connection.close(wait_and_open(connection, SHARE_ALL))
            print("opened", flush=True)
            time.sleep(PAUSE)
        file = wait_and_open(connection, SHARE_NOTHING)
        break
    except NTSTATUSError:
        time.sleep(PAUSE)

print("opened", flush=True)
try:
    for count in range(1, sys.maxsize):
        connection.write(file, count.to_bytes(8, "little"), 8 * int(sys.argv[4]))
        time.sleep(PAUSE / 2)
except NTSTATUSError:
    pass
