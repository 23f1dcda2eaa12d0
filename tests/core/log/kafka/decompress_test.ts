/** Tests the decompressors with concatenated, truncated and oversized input. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { compress as compressZstd } from "../../../../net/os/zstd.ts";
import { decompress } from "../../../../core/log/kafka/decompress.ts";
import { seededBytes } from "../../../support/seed.ts";
import {
  BATCHES,
  LZ4_LINKED_FRAME,
} from "../../../net/protocol/kafka/records/vectors.ts";
import { xxhash32 } from "../../../../core/log/kafka/xxhash32.ts";
import {
  compressLz4,
  compressSnappy,
} from "../../../support/kafka_compression.ts";
import { fc } from "../../../support/property.ts";

const [GZIP, SNAPPY, LZ4, ZSTD] = [1, 2, 3, 4];
const PLAIN = Buffer.from(BATCHES.none.subarray(61));
const SKIPPABLE_FRAME = Buffer.from("532a4d1802000000abcd", "hex");

function run(
  codec: number,
  input: Uint8Array,
  remainingBytes = 2 ** 20,
): Buffer {
  return Buffer.from(decompress(codec, input, { remainingBytes }).bytes);
}

function isPortable(codec: number, input: Uint8Array): boolean {
  return decompress(codec, input, { remainingBytes: 2 ** 20 }).isPortable;
}

for (const [name, batch] of Object.entries(BATCHES)) {
  if (name === "none") continue;
  const codec = batch[22]!;
  const input = batch.subarray(61);

  Deno.test(`decompress() limits the output of ${name} to the budget`, () => {
    const budget = { remainingBytes: 10_000 };
    assert.deepEqual(
      Buffer.from(decompress(codec, input, budget).bytes),
      PLAIN,
    );
    assert.ok(budget.remainingBytes <= 10_000 - PLAIN.length);
    for (const remainingBytes of [0, PLAIN.length - 1]) {
      assert.throws(() => run(codec, input, remainingBytes), {
        fault: "MESSAGE_TOO_LARGE",
      });
    }
  });

  Deno.test(`decompress() rejects truncated ${name}`, () => {
    // A snappy-java stream has no end marker, so it may end after any block.
    const validEnds = name === "snappyJava"
      ? [16, 20 + Buffer.from(input).readInt32BE(16)]
      : [];
    for (let end = 1; end < input.length; end++) {
      if (validEnds.includes(end)) continue;
      assert.throws(
        () => run(codec, input.subarray(0, end)),
        { fault: "INVALID_RECORD" },
        `${end} bytes`,
      );
    }
  });

  if (name === "snappyRaw") continue;
  Deno.test(`decompress() reads concatenated frames of ${name}`, () => {
    const between = codec === LZ4 || codec === ZSTD ? [SKIPPABLE_FRAME] : [];
    const frames = Buffer.concat([input, ...between, input]);
    assert.deepEqual(run(codec, frames), Buffer.concat([PLAIN, PLAIN]));
    assert.deepEqual(
      [isPortable(codec, input), isPortable(codec, frames)],
      [true, false],
    );
  });
}

Deno.test("decompress() reads linked LZ4 blocks with checksums", () => {
  assert.equal(
    run(LZ4, LZ4_LINKED_FRAME).toString(),
    "0123456789".repeat(7000),
  );
});

Deno.test("decompress() reads an uncompressed LZ4 block", () => {
  const frame = Buffer.from(
    "04224d18604082" + "020000806869" + "00000000",
    "hex",
  );
  assert.equal(run(LZ4, frame).toString(), "hi");
});

Deno.test("decompress() reads raw, run-length and compressed zstd blocks", async () => {
  const plain = Buffer.concat([
    seededBytes(2 ** 17),
    Buffer.alloc(2 ** 17),
    Buffer.alloc(2 ** 17, "abc"),
  ]);
  assert.ok(run(ZSTD, await compressZstd(plain)).equals(plain));
});

Deno.test("decompress() exhausts the budget when the output is too large", async () => {
  const zeros = new Uint8Array(2 ** 21);
  const rows = [
    [GZIP, gzipSync(zeros)],
    [SNAPPY, Buffer.from("ffffffff0f00", "hex")],
    [LZ4, LZ4_LINKED_FRAME],
    [ZSTD, await compressZstd(zeros)],
  ] as const;
  for (const [codec, input] of rows) {
    const budget = { remainingBytes: 50_000 };
    assert.throws(() => decompress(codec, input, budget), {
      fault: "MESSAGE_TOO_LARGE",
    });
    assert.equal(budget.remainingBytes, 0);
  }
});

Deno.test("decompress() charges for zstd frames without content", async () => {
  const frames = Buffer.concat(
    Array(100).fill(await compressZstd(new Uint8Array(0))),
  );
  assert.throws(() => run(ZSTD, frames, 10_000), {
    fault: "MESSAGE_TOO_LARGE",
  });
});

Deno.test("decompress() rejects a match that precedes the output", () => {
  const lz4 = "04224d18604082" + "05000000" + "1061020000" + "00000000";
  assert.throws(() => run(LZ4, Buffer.from(lz4, "hex")), {
    fault: "INVALID_RECORD",
  });
  assert.throws(() => run(SNAPPY, Buffer.from("0500610102", "hex")), {
    fault: "INVALID_RECORD",
  });
});

Deno.test("decompress() applies the budget to a large output exactly", () => {
  const plain = Buffer.alloc(5 * 2 ** 20, "0123456789");
  const inputs = new Map([
    [GZIP, gzipSync(plain)],
    [
      ZSTD,
      zstdCompressSync(plain),
    ],
    [LZ4, compressLz4(plain)],
    [SNAPPY, compressSnappy(plain)],
  ]);
  for (const [codec, input] of inputs) {
    assert.ok(run(codec, input, plain.length).equals(plain));
    assert.throws(() => run(codec, input, plain.length - 1), {
      fault: "MESSAGE_TOO_LARGE",
    });
    assert.throws(() => run(codec, input.subarray(0, -1), 2 * plain.length), {
      fault: "INVALID_RECORD",
    });
  }
});

Deno.test("decompress() copies literals and overlapping matches of any length", async () => {
  const pattern = fc.uint8Array({ minLength: 1, maxLength: 40, size: "max" });
  await fc.assert(
    fc.property(fc.array(fc.tuple(pattern, fc.nat(700))), (parts) => {
      const plain = Buffer.concat([
        seededBytes(300),
        ...parts.map(([bytes, length]) => Buffer.alloc(length, bytes)),
      ]);
      assert.deepEqual(run(LZ4, compressLz4(plain)), plain);
      assert.deepEqual(run(SNAPPY, compressSnappy(plain)), plain);
    }),
  );
});

Deno.test("decompress() reports the frames that some clients reject as unportable", () => {
  const [abc, end, checksum] = ["03000080616263", "00000000", "ff53d132"];
  const rows = {
    "a plain frame": [true, "604082", abc, end],
    "a wrong header checksum": [false, "60401a", abc, end],
    "linked blocks": [false, "4040c0", abc, end],
    "a content checksum": [true, "6440a7", abc, end, checksum],
    "a wrong content checksum": [false, "6440a7", abc, end, end],
    "a block checksum": [true, "7040ad", abc, checksum, end],
    "a wrong block checksum": [false, "7040ad", abc, end, end],
    "a match at the end of a block": [
      false,
      "604082",
      "050000001061010000",
      end,
    ],
    "an oversized block": [
      false,
      "604082",
      "01000180",
      "00".repeat(65_537),
      end,
    ],
  };
  for (const [name, [expected, ...parts]] of Object.entries(rows)) {
    assert.equal(
      isPortable(LZ4, Buffer.from(`04224d18${parts.join("")}`, "hex")),
      expected,
      name,
    );
  }
  const littleEndian = Buffer.from(BATCHES.snappyJava.subarray(61));
  littleEndian.writeInt32LE(1, 8);
  assert.equal(isPortable(SNAPPY, littleEndian), false);
});

Deno.test("xxhash32() matches the content checksum of liblz4", () => {
  const checksum = Buffer.from(LZ4_LINKED_FRAME.subarray(-4)).readUInt32LE();
  assert.equal(xxhash32(Buffer.alloc(70_000, "0123456789")), checksum);
});

Deno.test("decompress() applies the budget and rejects an early match in a long LZ4 block", () => {
  const plain = Buffer.from(
    Array.from({ length: 3_000 }, (_, n) => `record ${n * n};`).join(""),
  );
  const frame = Buffer.from(compressLz4(plain));
  assert.deepEqual(run(LZ4, frame, plain.length), plain);
  assert.throws(() => run(LZ4, frame, plain.length >> 1), {
    fault: "MESSAGE_TOO_LARGE",
  });
  // The first match follows 9 literals.
  frame.writeUInt16LE(10, frame.indexOf(";") + 1);
  assert.throws(() => run(LZ4, frame), { fault: "INVALID_RECORD" });
});
