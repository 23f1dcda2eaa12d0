/**
 * Tests that the server rejects weak keys, weak signatures and old TLS
 * versions, even with a certificate from the trusted CA. The certificates in
 * `weak/` were generated with openssl, and the key of their CA was discarded.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { PYTHON, python } from "../interop/programs.ts";
import { type EchoServer, startEchoServer } from "../support/echo_server.ts";
import { testWith } from "../support/requirements.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";

const HERE = import.meta.dirname ?? ".";

const CLIENTS: readonly [
  name: string,
  certificate: string,
  version: string,
  expected: RegExp,
][] = [
  ["a valid certificate over TLS 1.3", "good", "TLSv1_3", /^answered/],
  ["a valid certificate over TLS 1.2", "good", "TLSv1_2", /^answered/],
  ["TLS 1.1", "good", "TLSv1_1", /^refused: .*(version|handshake)/i],
  ["TLS 1.0", "good", "TLSv1", /^refused: .*(version|handshake)/i],
  ["an RSA key of 1024 bits", "short_key", "TLSv1_3", /^refused|^closed/],
  ["a SHA-1 signature", "old_digest", "TLSv1_3", /^refused|^closed/],
];

testWith(
  python(),
  "weak keys, weak signatures and old TLS versions are rejected",
  async (t) => {
    const certificates = makeTestCertificates();
    const ca = Deno.readTextFileSync(join(HERE, "weak/ca.pem"));
    const server = await startEchoServer({
      tls: { ...certificates.server, ca },
    });
    const outcomes = await Promise.all(
      CLIENTS.map(([, certificate, version]) =>
        connect(server, { certificate, version })
      ),
    );
    for (const [n, [name, , , expected]] of CLIENTS.entries()) {
      await t.step(name, () => assert.match(outcomes[n] ?? "", expected));
    }
    await server.stop();
    certificates.remove();
  },
);

async function connect(
  { port }: EchoServer,
  { certificate, version }: { certificate: string; version: string },
): Promise<string> {
  const { stdout, stderr } = await new Deno.Command(PYTHON, {
    args: [
      join(HERE, "support/weak_tls.py"),
      `${port}`,
      join(HERE, `weak/${certificate}.pem`),
      join(HERE, `weak/${certificate}-key.pem`),
      version,
    ],
  }).output();
  return new TextDecoder().decode(stdout) || new TextDecoder().decode(stderr);
}
