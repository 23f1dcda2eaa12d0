"""Executes a command under the SystemCallFilter of a systemd unit.

Usage: filtered.py UNIT COMMAND [ARGUMENT...]
"""
import errno
import os
import re
import subprocess
import sys

import seccomp


def expand(name):
    """Expands a group such as @system-service into system call names."""
    if not name.startswith("@"):
        return {name}
    output = subprocess.run(
        ["systemd-analyze", "syscall-filter", name],
        check=True, capture_output=True, text=True,
    ).stdout
    entries = [line.strip() for line in output.splitlines()[1:]]
    found = [expand(w) for w in entries if w and not w.startswith("#")]
    return set().union(*found)


def parse_allowed_calls(unit):
    """Returns the allowed system calls. A line starting with "~" removes calls."""
    allowed = set()
    for line in re.findall(r"^SystemCallFilter=(.*)$", unit, re.MULTILINE):
        names = set().union(*map(expand, line.lstrip("~").split()))
        allowed = allowed - names if line.startswith("~") else allowed | names
    return allowed


with open(sys.argv[1], encoding="utf8") as file:
    calls = parse_allowed_calls(file.read())
rules = seccomp.SyscallFilter(seccomp.ERRNO(errno.EPERM))
for name in sorted(calls):
    # Skip the calls that exist only on other architectures.
    if seccomp.resolve_syscall(seccomp.Arch(), name) >= 0:
        rules.add_rule(seccomp.ALLOW, name)
rules.load()
os.execvp(sys.argv[2], sys.argv[2:])
