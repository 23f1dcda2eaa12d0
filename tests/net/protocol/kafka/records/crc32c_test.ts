/** Tests the CRC-32C against a reference implementation. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  crc32c,
  extendCrcDifference,
} from "../../../../../net/protocol/kafka/records/crc32c.ts";
import { FOLD_MODULE_BASE64 } from "../../../../../net/protocol/kafka/records/gen/crc32c_fold.ts";
import { assembleFoldModule } from "../../../../../scripts/gen/wasm.ts";
import { SEED } from "../../../../support/seed.ts";
import { crc32c as referenceCrc32c } from "./reference.ts";

Deno.test("crc32c() returns the standard check value", () => {
  const message = new TextEncoder().encode("123456789");
  assert.equal(crc32c(message) >>> 0, 0xe3069283);
});

Deno.test("crc32c() matches the reference at every alignment and around the end of a step", () => {
  const random = createHash("shake128", { outputLength: 110_000 })
    .update(`${SEED}`).digest();
  for (const base of [0, 3_060, 17_210, 18_040, 33_590, 100_000]) {
    for (let extra = 0; extra < 36; extra++) {
      const message = random.subarray(extra % 17).subarray(0, base + extra);
      assert.equal(
        crc32c(message) >>> 0,
        referenceCrc32c(message),
        `${message.length} bytes`,
      );
    }
  }
});

Deno.test("extendCrcDifference() yields the CRC of a message with another prefix", () => {
  const random = createHash("shake128", { outputLength: 300_000 })
    .update(`${SEED}`).digest();
  const [before, after] = [random.subarray(0, 40), random.subarray(40, 80)];
  for (const suffixBytes of [0, 1, 2, 255, 4_096, 262_143]) {
    const suffix = random.subarray(80, 80 + suffixBytes);
    const crcWith = (prefix: Uint8Array) =>
      referenceCrc32c(new Uint8Array([...prefix, ...suffix]));
    const xor = referenceCrc32c(before) ^ referenceCrc32c(after);
    const crc = crcWith(before) ^ extendCrcDifference(xor, suffixBytes);
    assert.equal(crc >>> 0, crcWith(after), `${suffixBytes} bytes`);
  }
});

Deno.test("FOLD_MODULE_BASE64 matches its source", async () => {
  const binary = await assembleFoldModule();
  assert.equal(FOLD_MODULE_BASE64, binary.toBase64(), "Run `deno task gen`");
});
