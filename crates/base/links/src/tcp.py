"""One end of a TCP transfer. The sender prints its port, and the receiver the seconds it waited."""

import socket
import sys
import time

role, port, address, size = sys.argv[1:]
left = int(size)
socket.setdefaulttimeout(60)
if role == "send":
    server = socket.create_server((address, int(port)))
    print(server.getsockname()[1], flush=True)
    connection, _ = server.accept()
    connection.recv(1)
    while left:
        left -= connection.send(bytes(min(left, 1 << 16)))
else:
    connection = socket.create_connection((address, int(port)))
    start = time.monotonic()
    connection.send(b"?")
    while chunk := connection.recv(1 << 16):
        left -= len(chunk)
    assert left == 0, f"{left} bytes did not arrive"
    print(time.monotonic() - start)
connection.close()
