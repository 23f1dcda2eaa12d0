// Tests outgoing connections and their error messages, with real sockets on
// loopback.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import net, { type AddressInfo } from "node:net";
import { ProglogError } from "../../../core/errors.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { createCertificate } from "../../../certs/x509.ts";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import {
  PROTOCOL_RAFT,
  type TlsMaterial,
} from "../../../net/transport/types.ts";
import { checkCertificateHost } from "../../../net/transport/certificate_hosts.ts";
import { connect, toConnectError } from "../../../net/transport/connector.ts";
import { TrustedConnections } from "../../../net/transport/trusted_connections.ts";
import { startEchoServer } from "../../support/echo_server.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import {
  makeTestCertificates,
  readTestCertificates,
} from "../../support/test_certificates.ts";

async function dialOutcome(options: {
  port: number;
  host?: string;
  tls?: TlsMaterial;
  connectTimeoutMs?: number;
}): Promise<string> {
  try {
    const link = await dialGrpc({
      host: "127.0.0.1",
      tls: undefined,
      clock: createClock(),
      scheduler: createScheduler(),
      ...options,
    });
    link.close();
  } catch (error) {
    assert.ok(error instanceof ProglogError, String(error));
    return `${error.code}: ${error.message}`;
  }
  return "connected";
}

async function withTcpServer(
  onConnection: (socket: net.Socket) => void,
  run: (port: number) => Promise<void>,
): Promise<void> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    onConnection(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await run((server.address() as AddressInfo).port);
  for (const socket of sockets) socket.destroy();
  await new Promise((resolve) => server.close(resolve));
}

Deno.test("connect() reports a refused connection", async () => {
  let free = 0;
  await withTcpServer(() => undefined, async (port) => {
    free = await Promise.resolve(port);
  });
  assert.match(await dialOutcome({ port: free }), /unavailable: .*refused/);
});

Deno.test("connect() reports an invalid address as unavailable", async () => {
  assert.match(await dialOutcome({ port: 99_999 }), /^unavailable: .*:99999: /);
  const host = "a\u0000b";
  assert.match(await dialOutcome({ host, port: 80 }), /^unavailable: /);
});

Deno.test("connect() times out if the server does not respond", async () => {
  const certificates = makeTestCertificates();
  await withTcpServer(() => undefined, async (port) => {
    const tls = certificates.root;
    assert.match(
      await dialOutcome({ port, tls, connectTimeoutMs: 50 }),
      /no response within 50 ms/,
    );
    assert.match(
      await dialOutcome({ port, connectTimeoutMs: 50 }),
      /no HTTP\/2 response/,
    );
  });
  certificates.remove();
});

Deno.test("connect() applies the shorter timeout to the TCP handshake", async () => {
  await withTcpServer(() => undefined, async (port) => {
    const time = new VirtualTime();
    const dialling = connect({
      host: "127.0.0.1",
      port,
      tls: undefined,
      protocol: PROTOCOL_RAFT,
      scheduler: time,
      tcpTimeoutMs: 2_000,
      connectTimeoutMs: 10_000,
    });
    time.advance(2_000);
    await assert.rejects(dialling, /no response within 2000 ms/);
    assert.equal(time.timerCount, 0);
  });
});

Deno.test("connect() reports a server without TLS", async () => {
  const certificates = makeTestCertificates();
  await withTcpServer(
    (socket) => socket.end("HTTP/1.1 400 Bad\r\n\r\n"),
    async (port) => {
      const message = await dialOutcome({ port, tls: certificates.root });
      assert.match(message, /does not speak TLS/);
    },
  );
  certificates.remove();
});

Deno.test("connect() reports a server that closes the connection", async () => {
  await withTcpServer((socket) => socket.destroy(), async (port) => {
    assert.match(await dialOutcome({ port }), /closed the connection/);
  });
});

Deno.test("connect() matches the host against the names and addresses in the certificate", async () => {
  const certificates = makeTestCertificates();
  const server = await startEchoServer({ tls: certificates.server });
  const options = { port: server.port, tls: certificates.root };
  const other = await startEchoServer({
    tls: certificates.server,
    host: "127.0.0.2",
  });
  assert.equal(
    await dialOutcome({ ...options, host: "127.0.0.1" }),
    "connected",
  );
  assert.equal(
    await dialOutcome({ ...options, host: "localhost" }),
    "connected",
  );
  assert.match(
    await dialOutcome({ ...options, host: "127.0.0.2", port: other.port }),
    /unauthenticated: .*does not name 127\.0\.0\.2/,
  );
  const certificate = new X509Certificate(options.tls.cert).toLegacyObject();
  for (const host of ["127.0.0.2", "other.example.net"]) {
    const error = checkCertificateHost(host, certificate)!;
    assert.equal(
      toConnectError({ host, port: 1 }, error).details.kind,
      "certificate_host",
    );
  }
  await server.stop();
  await other.stop();
  certificates.remove();
});

Deno.test("connect() treats a certificate name with a comma as a single name", async () => {
  const certificates = makeTestCertificates();
  const read = (name: string) =>
    Deno.readTextFileSync(join(certificates.directory, name));
  const made = createCertificate(
    {
      commonName: "localhost",
      use: { kind: "leaf", server: true, client: false },
      hosts: ["evil, IP Address:127.0.0.1", "evil, DNS:localhost"],
      uris: [],
      notBeforeMs: Date.now() - 3_600_000,
      notAfterMs: Date.now() + 3_600_000,
    },
    { certificatePem: read("ca.pem"), keyPem: read("ca-key.pem") },
  );
  const { ca } = certificates.server;
  const server = await startEchoServer({
    tls: { cert: made.certificatePem, key: made.keyPem, ca },
  });
  const options = { port: server.port, tls: certificates.root };
  for (const host of ["127.0.0.1", "localhost"]) {
    assert.match(
      await dialOutcome({ ...options, host }),
      /^unauthenticated: /,
      host,
    );
  }
  await server.stop();
  certificates.remove();
});

Deno.test("connect() reports an expired certificate", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_expired_" });
  initSecurityFiles({
    directory,
    nowMs: Date.now() - 40 * 86_400_000,
    validityDays: 30,
  });
  const expired = readTestCertificates(directory);
  const server = await startEchoServer({ tls: expired.server });
  assert.match(
    await dialOutcome({ port: server.port, tls: expired.root }),
    /unauthenticated: .*the certificate has expired/,
  );
  await server.stop();
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("toConnectError() reports a closed connection as unavailable and a TLS alert as unauthenticated", () => {
  for (const code of ["ECONNRESET", "EPIPE"]) {
    const error = Object.assign(new Error("gone"), { code });
    const failure = toConnectError({ host: "h", port: 1 }, error);
    assert.equal(failure.code, "unavailable");
    assert.match(failure.message, /may not trust our certificate/);
  }
  const alert = "ERR_SSL_TLSV1_ALERT_UNKNOWN_CA";
  const refused = Object.assign(new Error("refused"), { code: alert });
  const failure = toConnectError({ host: "h", port: 1 }, refused);
  assert.equal(failure.code, "unauthenticated");
});

Deno.test("connect() never resumes a TLS session", async () => {
  const certificates = makeTestCertificates();
  const server = await startEchoServer({ tls: certificates.server });
  for (const _ of [1, 2]) {
    const socket = await connect({
      host: "127.0.0.1",
      port: server.port,
      tls: certificates.root,
      protocol: "h2",
      scheduler: createScheduler(),
      connectTimeoutMs: 5_000,
    });
    assert.equal((socket as TLSSocket).isSessionReused(), false);
    socket.destroy();
  }
  await server.stop();
  certificates.remove();
});

Deno.test("an outgoing connection closes when the server's CA is no longer trusted", async () => {
  const certificates = makeTestCertificates();
  const others = makeTestCertificates();
  const server = await startEchoServer({ tls: certificates.server });
  const trusted = new TrustedConnections({
    ca: certificates.root.ca,
    clock: createClock(),
    scheduler: createScheduler(),
    onDistrusted: (socket, reason) => socket.destroy(new Error(reason)),
  });
  const ended = Promise.withResolvers<ProglogError>();
  const link = await dialGrpc({
    host: "127.0.0.1",
    port: server.port,
    tls: { ...certificates.root, trustMonitor: trusted },
    clock: createClock(),
    scheduler: createScheduler(),
    onClosed: ended.resolve,
  });
  trusted.setCa(others.root.ca);
  assert.match((await ended.promise).message, /not signed by/);
  link.close();
  await server.stop();
  certificates.remove();
  others.remove();
});

Deno.test("toConnectError() selects a remedy for a missing intermediate and for an unsupported key", () => {
  const convert = (fields) =>
    toConnectError({ host: "a", port: 1 }, Object.assign(new Error(), fields));
  const untrusted = convert({ code: "UNABLE_TO_GET_ISSUER_CERT_LOCALLY" });
  assert.equal(untrusted.details.kind, "server_untrusted");
  const unsupported = convert({
    code: "ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE",
  });
  assert.equal(unsupported.details.kind, "handshake_failure");
});
