"""Sets up loopback in a new network namespace. Small systems lack the `ip` command."""

import fcntl
import socket
import struct

# See netdevice(7). Each request takes a `struct ifreq` of 40 bytes.
SIOCSIFFLAGS = 0x8914
SIOCSIFADDR = 0x8916
IFF_UP = 1

with socket.socket() as handle:
    fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))

    # Slurm resolves no names on a host whose only address is 127.0.0.1.
    address = socket.inet_aton("127.0.0.2")
    fcntl.ioctl(handle, SIOCSIFADDR, struct.pack("16sH2x4s16x", b"lo:1", socket.AF_INET, address))
