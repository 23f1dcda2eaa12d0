import assert from "node:assert/strict";
import {
  murmur2,
  partitionForKey,
} from "../../../../core/log/record/partitioner.ts";

const encoder = new TextEncoder();

Deno.test("murmur2() matches the test vectors of Apache Kafka", () => {
  const hashes = {
    "21": -973932308,
    "abc": 479470107,
    "foobar": -790332482,
    "a-little-bit-long-string": -985981536,
    "a-little-bit-longer-string": -1486304829,
    "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
  };
  for (const [key, hash] of Object.entries(hashes)) {
    assert.equal(murmur2(encoder.encode(key)), hash, key);
  }
});

Deno.test("partitionForKey() clears the sign bit of a negative hash", () => {
  // -790332482 + 2^31 = 1357151166. The absolute value would select 32.
  assert.equal(partitionForKey(encoder.encode("foobar"), 50), 16);
});
