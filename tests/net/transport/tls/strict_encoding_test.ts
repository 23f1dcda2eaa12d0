/** Compares `findEncodingProblem` with what the runtime really checks. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import tls from "node:tls";
import { findEncodingProblem } from "../../../../certs/strict_encoding.ts";
import { fc } from "../../../support/property.ts";
import { scale } from "../../../support/scale.ts";
import { ENDPOINTS, OPENSSL_CHAINS, TEST_CAS } from "./endpoints.ts";
import { startRawServer } from "./raw_tls.ts";

/** A key that belongs to none of the certificates of OpenSSL. */
const { key } = ENDPOINTS[0];

/** Reports whether `node:tls` completes a handshake with a server that lacks the key. */
async function skipsProof(der: Uint8Array): Promise<boolean> {
  const server = await startRawServer({ chain: [der], key });
  const options = { ca: TEST_CAS, rejectUnauthorized: false };
  const socket = tls.connect(server.port, "127.0.0.1", options);
  const isComplete = await new Promise<boolean>((resolve) => {
    // The runtime's own handler of this event would parse the certificate.
    socket.removeAllListeners("secure").on("secure", () => resolve(true));
    socket.on("error", () => resolve(false));
  });
  socket.destroy();
  await server.close();
  return isComplete;
}

Deno.test("findEncodingProblem() rejects every certificate whose key the runtime does not check", async () => {
  const { chain: [der] } = OPENSSL_CHAINS.find(({ name }) =>
    name === "self_signed.pem"
  );
  assert.equal(await skipsProof(der), false);
  const property = fc.property(
    fc.noBias(fc.nat(der.length - 1)),
    fc.oneof(fc.constantFrom(1, 0x20, 0x80), fc.integer({ min: 1, max: 255 })),
    async (position, mask) => {
      const changed = Buffer.from(der);
      changed[position] ^= mask;
      if (findEncodingProblem(changed) !== undefined) return;
      assert.equal(await skipsProof(changed), false);
    },
  );
  await fc.assert(property, { numRuns: scale({ small: 40, full: 4_000 }) });
});
