/** Tests the verification of signatures against chains that OpenSSL has signed. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { parseCertificate } from "../../certs/certificate.ts";
import { ChainVerifier } from "../../certs/chain_verifier.ts";
import { checkSignature } from "../../certs/signature.ts";
import { OPENSSL_CHAINS } from "../net/transport/tls/endpoints.ts";
import { fc } from "../support/property.ts";

const SUPPORTED = OPENSSL_CHAINS.filter(({ reason }) => reason === undefined);

/** Returns a copy with one bit changed. Positions wrap around. */
function flipBit(bytes: Uint8Array, position: number): Uint8Array {
  const copy = Buffer.from(bytes);
  copy[(position >> 3) % copy.length] ^= 1 << (position & 7);
  return copy;
}

for (const { name, chain } of SUPPORTED) {
  Deno.test(`checkSignature() accepts ${name} only unchanged`, async () => {
    const [leaf, issuer = leaf] = chain.map(parseCertificate);
    const check = (change) =>
      checkSignature({ ...leaf, ...change }, issuer.publicKey).kind;
    assert.equal(check({}), "valid");
    assert.equal(check({ signature: new Uint8Array() }), "wrong");
    const zeros = new Uint8Array(leaf.signature.length);
    assert.equal(check({ signature: zeros }), "wrong");
    const property = fc.property(fc.nat(), (position) => {
      for (const field of ["signature", "signedBytes"]) {
        const changed = flipBit(leaf[field], position);
        assert.equal(check({ [field]: changed }), "wrong", field);
      }
    });
    await fc.assert(property, { numRuns: 3 });
  });
}

Deno.test("ChainVerifier.verify() trusts no changed leaf, and never throws", () => {
  const { chain, ca } = SUPPORTED.find(({ name }) => name.startsWith("p256"));
  const verifier = new ChainVerifier(ca);
  const [leaf] = chain;
  for (let position = 0; position < leaf.length * 8; position += 7) {
    const changed = flipBit(leaf, position);
    assert.ok(!verifier.verify([changed], Date.now()).ok, `bit ${position}`);
    const truncated = leaf.subarray(0, position >> 3);
    assert.ok(verifier.verify([leaf, truncated, changed], Date.now()).ok);
    assert.equal(parseCertificate(truncated), undefined);
  }
});
