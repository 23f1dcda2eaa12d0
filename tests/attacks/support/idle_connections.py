"""Floods a loopback port with TCP connections until stdin is closed.

Usage: python3 idle_connections.py PORT COUNT PAYLOAD

Keeps COUNT connections open from 50 loopback addresses, and reopens each one that
the server closes. PAYLOAD is the only data that a connection sends: "nothing",
"hello" (a TLS ClientHello) or "noise". Prints the number of connections once they
are open, and the number of reopened connections on exit.
"""

import resource
import select
import socket
import ssl
import sys
import time


def client_hello():
    """Returns a TLS ClientHello."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    sent = ssl.MemoryBIO()
    try:
        context.wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    except ssl.SSLWantReadError:
        return sent.read()


port, count, payload_kind = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
payload = {"nothing": b"", "hello": client_hello(), "noise": bytes(200_000)}[payload_kind]
events = select.POLLIN | select.POLLHUP
hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
poll = select.poll()
connections = {}


def connect(index):
    connection = socket.socket()
    connection.setblocking(False)
    connection.bind((f"127.0.0.{2 + index % 50}", 0))
    connection.connect_ex(("127.0.0.1", port))
    connections[connection.fileno()] = connection
    poll.register(connection, events | (select.POLLOUT if payload else 0))


def send_payload(connection):
    try:
        connection.send(payload)
    except OSError:
        return
    poll.modify(connection, events)


for index in range(count):
    connect(index)
    if index % 500 == 499:
        time.sleep(0.05)
print(len(connections), flush=True)
stdin = sys.stdin.fileno()
poll.register(stdin, events)
is_done = False
reopened = 0
while not is_done:
    for fd, event in poll.poll(200):
        if fd == stdin:
            is_done = True
            break
        if event == select.POLLOUT:
            send_payload(connections[fd])
            continue
        if event == select.POLLIN and payload_kind == "hello":
            try:
                if connections[fd].recv(65_536) != b"":
                    continue
            except OSError:
                pass
        poll.unregister(fd)
        connections.pop(fd).close()
        connect(reopened)
        reopened += 1
print(reopened, flush=True)
