/**
 * Tests the encoding of entries and segment headers: round trips, validation,
 * and the exact bytes of the example in docs/contributing/formats.md.
 */

import assert from "node:assert/strict";
import { allocateWindow, byteWindow } from "../../../core/bytes/bytes.ts";
import {
  type LogId,
  logIndex,
  NO_LOG,
  offset,
  term,
} from "../../../core/ids.ts";
import {
  checkEntry,
  checkStoredEntry,
  decodeEntries,
  encodeEntry,
  ENTRY_HEADER_BYTES,
  entryLengthBytes,
  provenDurableIndex,
  stampLocation,
} from "../../../core/log/entry.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
} from "../../../core/log/segment/segment_header.ts";
import { fc } from "../../support/property.ts";
import { encodeSingleEntry, encodeValues } from "./support/log_fixture.ts";

const anyEntry = fc.record({
  index: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }).map(logIndex),
  term: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }).map(term),
  appendTimeMs: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  codec: fc.constantFrom("none" as const, "zstd" as const),
  meta: fc.uint8Array({ maxLength: 40 }),
  records: fc.uint8Array({ maxLength: 200 }),
  kindAndCount: fc.oneof(
    fc.record({
      kind: fc.constant("data" as const),
      logId: fc.integer({ min: 1, max: 0xffff_ffff }).map((id) => id as LogId),
      baseOffset: fc.integer({ min: 0, max: 2 ** 52 }).map(offset),
      recordCount: fc.integer({ min: 1, max: 0xffff_ffff }),
      isCarried: fc.boolean(),
    }),
    fc.constantFrom(
      "noop" as const,
      "configuration" as const,
      "control" as const,
    ).map((kind) => ({
      kind,
      logId: NO_LOG,
      baseOffset: offset(0),
      recordCount: 0,
      isCarried: false,
    })),
  ),
}).map(({ kindAndCount, ...entry }) => ({ ...entry, ...kindAndCount }));

Deno.test("encodeEntry() and decodeEntries() round-trip", async () => {
  await fc.assert(
    fc.property(fc.array(anyEntry, { maxLength: 4 }), (entries) => {
      const window = allocateWindow(
        entries.reduce((sum, entry) => sum + entryLengthBytes(entry), 0),
      );
      let at = 0;
      for (const entry of entries) {
        at += encodeEntry(entry, window, at).lengthBytes;
      }
      const decoded = decodeEntries(window.bytes);
      assert.ok(decoded.ok);
      const expected = entries.map((entry) => ({
        ...entry,
        lengthBytes: entryLengthBytes(entry),
        metaLengthBytes: entry.meta.length,
      }));
      assert.deepEqual(decoded.entries, expected);
    }),
  );
});

Deno.test("checkStoredEntry() rejects any single-byte change", async () => {
  await fc.assert(
    fc.property(
      anyEntry,
      fc.nat(),
      fc.integer({ min: 1, max: 255 }),
      (entry, position, flip) => {
        const window = byteWindow(encodeSingleEntry(entry));
        const location = { salt: 0xdeadbeef, position: 72 };
        stampLocation(window, 0, { ...location, unsyncedEntries: 3 });
        const range = { at: 0, end: window.bytes.length };
        assert.ok(checkStoredEntry(window, range, location).ok);
        const at = position % window.bytes.length;
        window.bytes[at] = (window.bytes[at] ?? 0) ^ flip;
        assert.ok(!checkStoredEntry(window, range, location).ok);
      },
    ),
  );
});

Deno.test("checkEntry() never throws on arbitrary bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      assert.ok(!checkEntry(byteWindow(bytes), 0, bytes.length).ok);
    }),
  );
});

Deno.test("checkStoredEntry() rejects an entry written for another position or file", () => {
  const window = byteWindow(encodeSingleEntry(example()));
  stampLocation(window, 0, { salt: 5, position: 100, unsyncedEntries: 0 });
  const range = { at: 0, end: window.bytes.length };
  const reason = (salt: number, position: number) => {
    const check = checkStoredEntry(window, range, { salt, position });
    return check.ok ? "ok" : check.reason;
  };
  assert.equal(reason(5, 100), "ok");
  assert.equal(reason(5, 101), "place");
  assert.equal(reason(6, 100), "place");
});

const FAULTS: readonly {
  readonly name: string;
  readonly at: number;
  readonly bytes: readonly number[];
  readonly reason: string;
}[] = [
  { name: "a wrong magic number", at: 0, bytes: [0x71], reason: "magic" },
  { name: "version 1", at: 3, bytes: [1], reason: "magic" },
  {
    name: "a length smaller than the header",
    at: 16,
    bytes: [0, 0, 0, 67],
    reason: "length",
  },
  {
    name: "a length above the limit",
    at: 16,
    bytes: [4, 0, 0, 1],
    reason: "length",
  },
  {
    name: "a length past the end of the input",
    at: 16,
    bytes: [0, 0, 9, 0],
    reason: "short",
  },
  { name: "a changed body", at: 70, bytes: [0xff], reason: "checksum" },
];

for (const { name, at, bytes, reason } of FAULTS) {
  Deno.test(`checkEntry() rejects ${name}`, () => {
    const window = byteWindow(encodeSingleEntry(example()));
    window.bytes.set(bytes, at);
    const check = checkEntry(window, 0, window.bytes.length);
    assert.deepEqual(check, { ok: false, reason });
  });
}

Deno.test("provenDurableIndex() returns the index before the unsynced entries", () => {
  const window = byteWindow(encodeSingleEntry(example()));
  stampLocation(window, 0, { salt: 5, position: 100, unsyncedEntries: 4 });
  assert.equal(provenDurableIndex(window, 0), 5 - 1 - 4);
});

Deno.test("encodeEntry() rejects entries that checkEntry() would reject", () => {
  const wrong = [
    { index: logIndex(0) },
    { term: term(0) },
    { recordCount: 0 },
    { kind: "noop" as const },
    { logId: NO_LOG },
    { index: logIndex(2 ** 53) },
  ];
  for (const change of wrong) {
    assert.throws(() => encodeSingleEntry({ ...example(), ...change }));
  }
});

function example() {
  return {
    index: logIndex(5),
    term: term(2),
    kind: "data" as const,
    recordCount: 2,
    logId: 7 as LogId,
    baseOffset: offset(3),
    appendTimeMs: 1_700_000_000_000,
    meta: new Uint8Array([0xab]),
    records: encodeValues(["hi", "you"]),
  };
}

Deno.test("the examples in docs/contributing/formats.md match the encoders' output", async () => {
  const document = await Deno.readTextFile("docs/contributing/formats.md");
  const window = byteWindow(encodeSingleEntry(example()));
  stampLocation(window, 0, {
    salt: 0x01020304,
    position: 120,
    unsyncedEntries: 1,
  });
  const header = encodeSegmentHeader({
    salt: 0x01020304,
    start: { index: logIndex(4), term: term(2) },
    durableIndex: logIndex(4),
    previousSizeBytes: 400,
    previousFirstIndex: logIndex(1),
    previousTimeMaxMs: 1_699_999_999_999,
  });
  assert.deepEqual(hexBlock(document, "segment header"), [...header]);
  assert.deepEqual(hexBlock(document, "entry"), [...window.bytes]);
  assert.equal(window.bytes.length, ENTRY_HEADER_BYTES + 1 + 13);
});

/**
 * Returns the bytes in the Markdown code block tagged "hex NAME", ignoring
 * comments.
 */
function hexBlock(document: string, name: string): number[] {
  const block = document.split("```hex " + name + "\n")[1]?.split("```")[0];
  assert.ok(block !== undefined, `no hex block "${name}"`);
  const lines = block.split("\n").map((line) => line.split("#")[0] ?? "");
  return lines.join(" ").trim().split(/\s+/).map((byte) => parseInt(byte, 16));
}

Deno.test("decodeSegmentHeader() rejects any single-byte change", () => {
  const bytes = encodeSegmentHeader({
    salt: 9,
    start: { index: logIndex(4), term: term(2) },
    durableIndex: logIndex(4),
    previousSizeBytes: 400,
    previousFirstIndex: logIndex(1),
    previousTimeMaxMs: 7,
  });
  assert.equal(decodeSegmentHeader(bytes)?.start.index, 4);
  assert.equal(decodeSegmentHeader(bytes.subarray(1)), undefined);
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at] = (damaged[at] ?? 0) ^ 1;
    assert.equal(decodeSegmentHeader(damaged), undefined, `byte ${at}`);
  }
});

Deno.test("encodeEntry() rejects fields of the wrong type", () => {
  const entry = {
    index: logIndex(1),
    term: term(1),
    kind: "data" as const,
    logId: 1 as LogId,
    recordCount: 1,
    appendTimeMs: 0,
  };
  const rows = [
    [{ records: "text" }, /are not a Uint8Array/],
    [{ logId: "a" }, /logId is not an integer/],
  ] as const;
  for (const [wrong, message] of rows) {
    const call = () => encodeSingleEntry({ ...entry, ...wrong as object });
    assert.throws(call, message);
  }
});
