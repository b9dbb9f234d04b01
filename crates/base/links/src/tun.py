"""Creates the TUN device `wan`, prints its descriptor, and keeps it open until stdin closes."""

import fcntl
import os
import struct
import sys

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000

try:
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
except OSError as error:
    sys.exit(f"{error}. Emulated links need a user who may open this device, such as root.")
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
print(device, flush=True)
sys.stdin.read()
