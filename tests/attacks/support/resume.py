"""Opens TLS sessions, waits for a line on stdin, and then resumes them.

Usage: python3 resume.py PORT DIRECTORY CERTIFICATE ALPN

Prints "ready" once the sessions exist. Then, for each TLS version, prints the
outcome of the resumption and whether the original connection is still open.
"""

import socket
import ssl
import sys

port, directory, certificate, protocol = sys.argv[1:]
sessions = []


def call(context, session):
    plain = socket.create_connection(("127.0.0.1", int(port)), timeout=5)
    tls = context.wrap_socket(plain, session=session)
    tls.sendall(b"hello")
    answered = tls.recv(2) == b"hi"
    return tls, answered


for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = context.maximum_version = version
    context.set_alpn_protocols([protocol])
    context.load_cert_chain(
        f"{directory}/{certificate}.pem", f"{directory}/{certificate}-key.pem"
    )
    tls, answered = call(context, None)
    assert answered
    sessions.append((version.name, context, tls.session, tls))
print("ready", flush=True)
sys.stdin.readline()
for name, context, session, tls in sessions:
    try:
        again, answered = call(context, session)
        print(name, "resumed" if again.session_reused else "in full",
              "answered" if answered else "closed", flush=True)
    except OSError as error:
        print(name, "refused", type(error).__name__, flush=True)
    try:
        tls.sendall(b"hello")
        print(name, "open" if tls.recv(2) == b"hi" else "ended", flush=True)
    except OSError:
        print(name, "ended", flush=True)
