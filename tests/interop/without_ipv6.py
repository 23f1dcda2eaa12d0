"""Executes a command without IPv6 sockets, as on a kernel with ipv6.disable=1.

Usage: without_ipv6.py COMMAND [ARGUMENT...]
"""
import errno
import os
import socket
import sys

import seccomp

rules = seccomp.SyscallFilter(seccomp.ALLOW)
rules.add_rule(
    seccomp.ERRNO(errno.EAFNOSUPPORT),
    "socket",
    seccomp.Arg(0, seccomp.EQ, socket.AF_INET6),
)
rules.load()
os.execvp(sys.argv[1], sys.argv[1:])
