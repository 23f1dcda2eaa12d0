/** Tests the formats of key stores. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createCa } from "../../certs/issue.ts";
import { parseKeyStore } from "../../certs/key_store.ts";

Deno.test("parseKeyStore() reads each PEM label of a certificate", () => {
  const { certificatePem } = createCa({ nowMs: Date.now(), days: 1 });
  for (const prefix of ["", "TRUSTED ", "X509 "]) {
    const text = certificatePem.replace(/(BEGIN|END) /g, `$1 ${prefix}`);
    const { certificates } = parseKeyStore(Buffer.from(text), "");
    assert.deepEqual(certificates.map(({ ca }) => ca), [true]);
  }
});
