"""Connects with the weakest TLS settings that OpenSSL allows and prints the outcome.

Usage: python3 weak_tls.py PORT CERT KEY VERSION
"""
import socket
import ssl
import sys
import warnings

warnings.simplefilter("ignore")
port, cert, key, version = sys.argv[1:]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname = False
context.verify_mode = ssl.CERT_NONE
context.set_ciphers("ALL:@SECLEVEL=0")
context.set_alpn_protocols(["h2"])
context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
context.load_cert_chain(cert, key)
try:
    with socket.create_connection(("127.0.0.1", int(port)), timeout=60) as raw:
        with context.wrap_socket(raw) as connection:
            connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0")
            print("answered" if connection.recv(9) else "closed")
except (ssl.SSLError, ConnectionError) as error:
    print(f"refused: {error}")
