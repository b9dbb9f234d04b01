"""Counts the UDP datagrams that processes send on loopback, and prints a JSON list of the counts.

Arguments: SECONDS, PID…. The processes must be alone in this network namespace.
"""

import json
import select
import socket
import struct
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

# From linux/if_ether.h, linux/socket.h and linux/if_packet.h.
ETH_P_IP = 0x0800
SOL_PACKET = 263
PACKET_STATISTICS = 6


def udp_ports(pid: str) -> set[int]:
    """The local ports of the UDP sockets of a process."""
    files = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        # The process may have closed the file meanwhile.
        with suppress(FileNotFoundError):
            files.add(str(descriptor.readlink()))
    rows = [line.split() for line in Path("/proc/net/udp").read_text().splitlines()[1:]]
    return {int(row[1].split(":")[1], 16) for row in rows if f"socket:[{row[9]}]" in files}


def count_by_source_port(seconds: float) -> Counter[int]:
    """Reads the IP and UDP headers of all packets for some time."""
    counts: Counter[int] = Counter()
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as capture:
        capture.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 20)
        capture.bind(("lo", ETH_P_IP))
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0 and select.select([capture], [], [], left)[0]:
            headers = capture.recv(64)
            if headers[9] == socket.IPPROTO_UDP:
                (port,) = struct.unpack_from("!H", headers, (headers[0] & 15) * 4)
                counts[port] += 1
        seen, missed = struct.unpack("II", capture.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    if missed > seen / 100:
        sys.exit(f"missed {missed} of {seen} packets; raise net.core.rmem_max")
    return counts


def main() -> None:
    """Fails unless every datagram is attributed to a process."""
    counts = count_by_source_port(float(sys.argv[1]))
    sent = [sum(counts.pop(port, 0) for port in udp_ports(pid)) for pid in sys.argv[2:]]
    if counts:
        sys.exit(f"datagrams came from ports that belong to no node: {counts}")
    print(json.dumps(sent))


if __name__ == "__main__":
    main()
