/** Tests the lookup by key against a log that changes while it is scanned. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record.ts";
import { findLatestByKey } from "../../../core/replica/latest_by_key.ts";
import { fc } from "../../support/property.ts";

/** A log whose records have one-byte keys. Every other read is cold. */
class ModelLog {
  /** The key at each offset; undefined in a gap. */
  keys: (number | undefined)[] = [];
  lowestOffset = 0;
  onWait = () => {};
  #isWarm = false;

  get nextOffset() {
    return this.keys.length;
  }

  latest(key) {
    const offset = this.keys.lastIndexOf(key);
    return offset >= this.lowestOffset ? offset : undefined;
  }

  compact() {
    this.keys = this.keys.map((key, offset) =>
      this.keys.lastIndexOf(key) === offset ? key : undefined
    );
  }

  read({ offset, endOffset }) {
    this.#isWarm = !this.#isWarm;
    if (this.#isWarm) return { cold: Promise.resolve().then(this.onWait) };
    while (offset < endOffset && this.keys[offset] === undefined) offset++;
    const records = [];
    const end = Math.min(endOffset, offset + 20);
    for (let at = offset; at < end && this.keys[at] !== undefined; at++) {
      records.push({
        key: Uint8Array.of(this.keys[at]!),
        value: Uint8Array.of(),
      });
    }
    const buffer = encodeRecords(records);
    return {
      baseOffset: offset,
      count: records.length,
      buffer,
      recordsStart: 0,
    };
  }
}

function find(log, key, signal = new AbortController().signal) {
  const slicer = { yieldIfDue: () => undefined };
  return findLatestByKey({ log, key: Uint8Array.of(key), signal, slicer });
}

Deno.test("findLatestByKey() returns a record that was the newest during the call", async () => {
  const key = fc.nat(60);
  const change = fc.record({ key, trimCount: fc.nat(20) });
  const keys = fc.array(key, { maxLength: 300, size: "max" });
  await fc.assert(
    fc.asyncProperty(
      keys,
      key,
      fc.array(change),
      async (keys, key, changes) => {
        const log = new ModelLog();
        log.keys = [...keys];
        const expected = new Set([log.latest(key)]);
        const pending = changes.values();
        log.onWait = () => {
          const change = pending.next().value;
          if (change === undefined) return;
          log.keys.push(change.key % 3 === 0 ? key : change.key);
          log.compact();
          log.lowestOffset = Math.min(
            log.nextOffset,
            log.lowestOffset + change.trimCount,
          );
          expected.add(log.latest(key));
        };
        assert.ok(expected.has((await find(log, key))?.baseOffset));
      },
    ),
  );
});

Deno.test("findLatestByKey() stops when its signal aborts", async () => {
  const log = new ModelLog();
  log.keys = Array(1_000).fill(1);
  const controller = new AbortController();
  log.onWait = () => controller.abort(new Error("cancelled"));
  await assert.rejects(find(log, 2, controller.signal), /cancelled/);
});
