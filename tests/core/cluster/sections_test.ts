/** Tests command dispatch and encoding in the replicated state. */
import assert from "node:assert/strict";
import {
  decodeCommand,
  encodeCommand,
} from "../../../core/cluster/command_codec.ts";
import type {
  Command,
  CommittedEntry,
} from "../../../core/cluster/replicated_state.ts";
import { producerKey } from "../../../core/cluster/producers/producer_table.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, logIndex, NO_LOG, term } from "../../../core/ids.ts";
import { COMMAND_BYTES_MAX } from "../../../core/limits.ts";
import { isReadable } from "../../support/readable_state.ts";
import { REGISTER, registerSection } from "../../support/register_section.ts";
import { createSections } from "../../support/sections.ts";

const KEY = producerKey(DEFAULT_LOG_ID, 5n);
const WITH_REGISTER = { sections: [registerSection()] };

function entry(index: number, command?: Command): CommittedEntry {
  const marks = command === undefined
    ? [{
      producerId: 5n,
      epoch: 0,
      sequence: index,
      relativeOffset: 0,
      count: 1,
    }]
    : [];
  return {
    index: logIndex(index),
    term: term(1),
    logId: command === undefined ? DEFAULT_LOG_ID : NO_LOG,
    baseOffset: index,
    recordCount: marks.length,
    isCarried: false,
    sizeBytes: 100,
    appendTimeMs: 1_000 * index,
    marks,
    command,
  };
}

function filled(): Sections {
  const sections = createSections(WITH_REGISTER);
  sections.apply(entry(1));
  sections.apply(entry(2, { section: REGISTER, bytes: new Uint8Array([7]) }));
  return sections;
}

Deno.test("apply() passes a command to its section and returns the result", () => {
  const sections = filled();
  const command = { section: REGISTER, bytes: new Uint8Array([8]) };
  assert.deepEqual(sections.apply(entry(3, command)), {
    ok: true,
    response: new Uint8Array([0, 0, 0, 2]),
  });
  assert.equal(sections.apply(entry(4)), undefined);
  assert.equal(
    sections.producers.check({ key: KEY, epoch: 0, sequence: 4 }).kind,
    "duplicate",
  );
});

Deno.test("apply() and reset() reject an unknown section", () => {
  const isUnknownSectionError = (error: unknown) =>
    isProglogError(error, "invalid_argument") &&
    error.details["section"] === REGISTER;
  const older = createSections();
  assert.throws(() => older.reset(filled().encode()), isUnknownSectionError);
  const command = { section: REGISTER, bytes: new Uint8Array(1) };
  assert.throws(() => older.apply(entry(1, command)), isUnknownSectionError);
  assert.equal(isReadable(older, filled().encode()), false);
});

Deno.test("suspend() skips commands but still tracks producers, until reset()", () => {
  const sections = filled();
  const before = sections.get(REGISTER)?.encode();
  const bytes = filled().encode();
  sections.suspend();
  const command = { section: REGISTER, bytes: new Uint8Array([8]) };
  assert.equal(sections.apply(entry(3, command)), undefined);
  sections.apply(entry(4));
  assert.deepEqual(sections.get(REGISTER)?.encode(), before);
  assert.equal(
    sections.producers.check({ key: KEY, epoch: 0, sequence: 4 }).kind,
    "duplicate",
  );
  assert.equal(sections.checkCommand(command)?.code, "unavailable");
  sections.reset(bytes);
  assert.equal(sections.checkCommand(command), undefined);
});

Deno.test("reset() returns a missing section to its initial state", () => {
  const sections = filled();
  sections.reset(createSections().encode());
  assert.deepEqual(
    sections.encode(),
    createSections(WITH_REGISTER).encode(),
  );
});

Deno.test("reset() round-trips encode() and rejects truncation within a section", () => {
  const bytes = filled().encode();
  const restored = createSections(WITH_REGISTER);
  restored.reset(bytes);
  assert.deepEqual(restored.encode(), bytes);
  for (let end = 1; end < bytes.length; end++) {
    const truncated = bytes.slice(0, end);
    assert.equal(
      isReadable(restored, truncated),
      isSectionBoundary(end, bytes),
      `${end}`,
    );
  }
});

Deno.test("reset() rejects or accepts a damaged byte without crashing", () => {
  const bytes = filled().encode();
  for (let at = 0; at < bytes.length; at++) {
    const damaged = bytes.slice();
    damaged[at] = (damaged[at] ?? 0) ^ 0x40;
    // This only checks that no assertion fails. Detecting damage is the job of
    // the file's checksum.
    isReadable(createSections(WITH_REGISTER), damaged);
  }
  const twice = new Uint8Array([...bytes, ...bytes]);
  assert.equal(isReadable(createSections(WITH_REGISTER), twice), false);
});

Deno.test("decodeCommand() round-trips encodeCommand() and rejects malformed input", () => {
  for (const bytes of [new Uint8Array(0), new Uint8Array([1, 2, 3])]) {
    const command = { section: 9, bytes };
    assert.deepEqual(decodeCommand(encodeCommand(command)), command);
  }
  const tooLarge = new Uint8Array(2 + COMMAND_BYTES_MAX).fill(1);
  for (const meta of [new Uint8Array(0), new Uint8Array([0, 1]), tooLarge]) {
    assert.throws(
      () => decodeCommand(meta),
      (error) => isProglogError(error, "corrupt"),
    );
  }
});

/** Reports whether a section ends at position `end`. */
function isSectionBoundary(end: number, bytes: Uint8Array): boolean {
  const view = new DataView(bytes.buffer);
  let at = 0;
  while (at < end) at += 5 + view.getUint32(at + 1);
  return at === end;
}
