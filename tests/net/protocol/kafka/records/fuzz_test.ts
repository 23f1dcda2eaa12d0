/** Fuzzes the batch decoder and the decompressors with mutations of valid input. */
import assert from "node:assert/strict";
import { checkRecords } from "../../../../../core/log/record/record_walk.ts";
import { BatchError } from "../../../../../core/log/kafka/batch_format.ts";
import { decodeBatches } from "../../../../../net/protocol/kafka/records/decode_batch.ts";
import { decompress } from "../../../../../core/log/kafka/decompress.ts";
import { encodeBatch } from "../../../../../net/protocol/kafka/records/encode_batch.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../../support/seed.ts";
import { parseBatches, parseRecords, parseSnappy, seal } from "./reference.ts";
import { BATCHES } from "./vectors.ts";

const RUNS = 2000;
const BUDGET_BYTES = 4096;
const BOUNDARY_BYTES = [0, 1, 2, 0x7f, 0x80, 0xff];

/** Calls `check` with mutations of `valid` that leave its first `keptBytes` alone. */
function fuzz(
  valid: Uint8Array,
  keptBytes: number,
  check: (input: Uint8Array) => void,
): void {
  const random = new SeededRandom(SEED);
  for (let run = 0; run < RUNS; run++) {
    const bytes = [...valid];
    do {
      const at = keptBytes + random.below(bytes.length - keptBytes);
      const byte = random.chance(0.5)
        ? random.pick(BOUNDARY_BYTES)
        : random.below(256);
      if (random.chance(0.7)) bytes[at] = byte;
      else {
        bytes.splice(
          at,
          random.below(3),
          ...Array(random.below(11)).fill(byte),
        );
      }
    } while (random.chance(0.4));
    const input = Uint8Array.from(bytes);
    try {
      check(input);
    } catch (cause) {
      throw new Error(`Failed for ${input.toHex()}\n${REPLAY_HINT}`, { cause });
    }
  }
}

Deno.test("decodeBatches() rejects a mutated batch or preserves its records", () => {
  let acceptedCount = 0;
  fuzz(BATCHES.none, 21, (input) => {
    const batch = seal(input);
    const result = decodeBatches(batch, {
      recordBytesMax: 1000,
      budget: { remainingBytes: BUDGET_BYTES },
      keepsTimestamps: true,
    });
    if (!result.ok) return;
    acceptedCount += 1;
    const { records, count, longestBytes } = result;
    assert.partialDeepStrictEqual(checkRecords(records), {
      ok: true,
      count,
      longestBytes,
    });
    const encoded = encodeBatch(
      {
        baseOffset: 0,
        count,
        appendTimeMs: 1,
        buffer: records,
        recordsStart: 0,
      },
      { timestampType: "CreateTime" },
    );
    assert.deepEqual(
      parseBatches(encoded)[0]?.records,
      parseRecords(batch).map((record, offset) => ({ ...record, offset })),
    );
  });
  assert.ok(acceptedCount > 0 && acceptedCount < RUNS);
});

for (const [name, batch] of Object.entries(BATCHES)) {
  if (name === "none") continue;
  Deno.test(`decompress() stays within its budget for mutations of ${name}`, () => {
    const codec = batch[22]!;
    const valid = batch.subarray(61);
    fuzz(valid, 0, (input) => {
      assert.ok((tryDecompress(codec, input)?.length ?? 0) <= BUDGET_BYTES);
    });
    assert.equal(
      tryDecompress(codec, valid)?.toHex(),
      BATCHES.none.subarray(61).toHex(),
    );
  });
}

// The WebAssembly memory is reused, so a wrong result could reveal earlier batches.
Deno.test("decompress() accepts only the snappy blocks that the reference accepts", () => {
  fuzz(BATCHES.snappyRaw.subarray(61), 0, (input) => {
    const output = tryDecompress(2, input);
    if (output !== undefined) {
      assert.equal(output.toHex(), parseSnappy(input).toHex());
    }
  });
});

/** Returns the output, or undefined if the input is rejected. */
function tryDecompress(
  codec: number,
  input: Uint8Array,
): Uint8Array | undefined {
  try {
    return decompress(codec, input, { remainingBytes: BUDGET_BYTES }).bytes;
  } catch (error) {
    if (error instanceof BatchError) return undefined;
    throw error;
  }
}
