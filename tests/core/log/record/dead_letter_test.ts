/** Tests the encoding of dead letters and the naming of dead-letter logs. */

import assert from "node:assert/strict";
import {
  deadLetterLogName,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import {
  decodeLetterHead,
  encodeLetter,
  isLetterPart,
  joinLetterParts,
} from "../../../../core/log/record/dead_letter.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import {
  checkRecords,
  decodeRecords,
} from "../../../../core/log/record/record_walk.ts";
import { isLogName } from "../../../../core/names.ts";
import { fc } from "../../../support/property.ts";

const FAILURE = {
  log: "l".repeat(200),
  queue: "q".repeat(200),
  offset: 2 ** 50,
  attempts: 1_000_000,
  reason: "r".repeat(255),
};

const jobs = fc.record({
  value: fc.uint8Array({ maxLength: 3_000, size: "max" }),
  key: fc.uint8Array({ maxLength: 1_000, size: "max" }),
  timestampMs: fc.nat(),
  headers: fc.array(fc.record({
    name: fc.constantFrom(
      "trace",
      "proglog-dead-log",
      "proglog-dead-reason",
      "proglog-dead-part",
      "proglog-dead-parts",
    ),
    value: fc.uint8Array({ maxLength: 20 }),
  })),
});

Deno.test("encodeLetter() stays within the record limit and preserves the job", async () => {
  const limits = fc.integer({ min: 1_024, max: 5_000 });
  await fc.assert(fc.property(jobs, limits, (job, limit) => {
    const { records, count } = encodeLetter(job, FAILURE, limit);
    const check = checkRecords(records);
    assert.ok(check.ok && check.longestBytes <= limit && check.count === count);
    const [first, ...parts] = decodeRecords(records);
    const { job: inline, partCount, ...failure } = decodeLetterHead(first);
    assert.deepEqual(failure, FAILURE);
    assert.equal(partCount, parts.length);
    assert.ok(parts.every((part) => isLetterPart(part)));
    const decoded = inline ?? joinLetterParts(parts);
    assert.deepEqual(encodeRecords([decoded]), encodeRecords([job]));
  }));
});

Deno.test("a split letter is still decoded after a copy has appended a header to its records", () => {
  const job = { value: new Uint8Array(3_000).fill(7) };
  const copyHeader = { name: "proglog-copied", value: new Uint8Array(1) };
  const [head, ...parts] = decodeRecords(
    encodeLetter(job, FAILURE, 2_000).records,
  )
    .map((record) => ({ ...record, headers: [...record.headers, copyHeader] }));
  assert.partialDeepStrictEqual(decodeLetterHead(head), { partCount: 2 });
  assert.deepEqual(parts.map((part) => isLetterPart(part)), [true, true]);
  assert.deepEqual(joinLetterParts(parts).value, job.value);
});

Deno.test("encodeLetter() distinguishes a deleted job from an empty one", () => {
  const roundTripHead = (job) =>
    decodeLetterHead(
      decodeRecords(encodeLetter(job, FAILURE, 4096).records)[0],
    );
  assert.equal(roundTripHead({ value: new Uint8Array(0) }).job.value.length, 0);
  assert.partialDeepStrictEqual(roundTripHead(undefined), {
    job: undefined,
    partCount: 0,
  });
  assert.equal(joinLetterParts([]), undefined);
});

Deno.test("deadLetterLogName() returns a valid and distinct name for every log name", () => {
  assert.equal(deadLetterLogName("jobs"), "jobs.dead");
  assert.equal(deadLetterLogName("x".repeat(195)), `${"x".repeat(195)}.dead`);
  const names = [
    "x".repeat(196),
    "x".repeat(200),
    `${"x".repeat(199)}y`,
    `${"x".repeat(185)}/${"y".repeat(14)}`,
    `${"x".repeat(183)}/..${"y".repeat(14)}`,
    deadLetterLogName("x".repeat(200)),
  ];
  const derived = names.map(deadLetterLogName);
  assert.ok(derived.every((name) => isLogName(name) && name.endsWith(".dead")));
  assert.equal(new Set(derived).size, names.length);
});
