/** Tests the verification of certificate chains and their validity periods. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { createCertificate } from "../../certs/x509.ts";
import { ChainVerifier } from "../../certs/chain_verifier.ts";

const NOW = Date.parse("2026-01-01T00:00:00Z");
const DAY = 86_400_000;
type Issuer = ReturnType<typeof createCertificate>;

/**
 * Issues a certificate. A name that starts with "ca" makes a CA, and "ca+1" one
 * that may sign an intermediate.
 */
function make(name: string, issuer?: Issuer, days = 10): Issuer {
  return createCertificate({
    commonName: name,
    use: name.startsWith("ca")
      ? { kind: "ca", intermediates: name.startsWith("ca+1") ? 1 : 0 }
      : { kind: "leaf", server: true, client: true },
    hosts: [],
    uris: [],
    notBeforeMs: NOW - DAY,
    notAfterMs: NOW + days * DAY,
  }, issuer);
}

const pem = (...made: Issuer[]) =>
  made.map(({ certificatePem }) => certificatePem).join("");
const read = (made: Issuer) => new X509Certificate(made.certificatePem).raw;

const first = make("ca one");
const second = make("ca two");
const impostor = make("ca one");
const root = make("ca+1 root");
const middle = make("ca middle", root, 3);
const shortMiddle = make("ca middle", root, 1);
const forbidden = make("ca middle", first);
const wide = make("ca+1 middle", root);
const third = make("ca third", wide);

const CASES: readonly {
  readonly name: string;
  readonly ca: string;
  readonly chain: readonly Issuer[];
  readonly days?: number;
  readonly expected: RegExp | "trusted";
}[] = [
  {
    name: "signed by the CA",
    ca: pem(first),
    chain: [make("a", first)],
    expected: "trusted",
  },
  {
    name: "signed by one CA of a bundle",
    ca: pem(second, first),
    chain: [make("a", first)],
    expected: "trusted",
  },
  {
    name: "signed by another CA",
    ca: pem(second),
    chain: [make("a", first)],
    expected: /not signed/,
  },
  {
    name: "signed by another CA with the same name",
    ca: pem(first),
    chain: [make("a", impostor)],
    expected: /not signed/,
  },
  {
    name: "with an intermediate in the chain",
    ca: pem(root),
    chain: [make("a", middle), middle],
    expected: "trusted",
  },
  {
    name: "with an intermediate that the CA's path length forbids",
    ca: pem(first),
    chain: [make("a", forbidden), forbidden],
    expected: /exceeds the path length/,
  },
  {
    name: "with two intermediates when only one is allowed",
    ca: pem(root),
    chain: [make("a", third), third, wide],
    expected: /exceeds the path length/,
  },
  {
    name: "with a missing intermediate",
    ca: pem(root),
    chain: [make("a", middle)],
    expected: /not signed .* must also send the intermediate/,
  },
  {
    name: "with an expired intermediate",
    ca: pem(root),
    chain: [make("a", shortMiddle), shortMiddle],
    days: 2,
    expected: /the CA "ca middle" has expired/,
  },
  {
    name: "signed by a leaf",
    ca: pem(first),
    chain: [make("a", make("b", first)), make("b", first)],
    expected: /not signed/,
  },
  {
    name: "before its validity period",
    ca: pem(first),
    chain: [make("a", first)],
    days: -2,
    expected: /not valid yet/,
  },
  {
    name: "at its expiry time",
    ca: pem(first),
    chain: [make("a", first)],
    days: 10,
    expected: /expired/,
  },
  {
    name: "that is missing",
    ca: pem(first),
    chain: [],
    expected: /no certificate/,
  },
];

for (const { name, ca, chain, days = 0, expected } of CASES) {
  Deno.test(`verify() handles a certificate ${name}`, () => {
    const trust = new ChainVerifier(ca).verify(
      chain.map(read),
      NOW + days * DAY,
    );
    if (expected === "trusted") assert.ok(trust.ok);
    else assert.match(trust.ok ? "trusted" : trust.reason, expected);
  });
}

Deno.test("verify() checks the expiry of a cached chain", () => {
  const verifier = new ChainVerifier(pem(first));
  const chain = [read(make("a", first))];
  assert.ok(verifier.verify(chain, NOW).ok);
  assert.ok(!verifier.verify(chain, NOW + 11 * DAY).ok);
});
