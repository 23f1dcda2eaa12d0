/**
 * Tests the wire format of Raft messages: every message round-trips, and
 * damaged bytes either decode to another valid message or throw `corrupt`.
 */
import assert from "node:assert/strict";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { logIndex, term } from "../../../core/ids.ts";
import {
  type Attachment,
  decodeMessage,
  encodeMessage,
} from "../../../core/raft/codec.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../../../core/raft/configuration_codec.ts";
import { makeConfiguration } from "../../../core/raft/configuration.ts";
import type {
  Message,
  Outgoing,
  ReceivedEntry,
  Vote,
} from "../../../core/raft/messages.ts";
import { fc } from "../../support/property.ts";

const ENTRY_SIZE_BYTES = 3;
const numbers = fc.maxSafeNat();
/** Terms, indexes and rounds, which are limited to 2^48. */
const counts = fc.maxSafeNat().map((number) => Math.floor(number / 32));
const indexes = counts.map(logIndex);
const terms = counts.map(term);
const texts = fc.string({ unit: "grapheme", maxLength: 20 });
const envelopes = fc.record({
  group: texts,
  from: texts,
  to: texts,
  term: terms,
});
const votes = fc.constantFrom<Vote>("granted", "refused", "doubtful");

const configurations = fc.uniqueArray(
  fc.record(
    {
      id: fc.string({ minLength: 1, maxLength: 8 }),
      name: texts,
      address: texts,
      role: fc.constantFrom("voter" as const, "learner" as const),
    },
    { noNullPrototype: true },
  ),
  { selector: (member) => member.id, maxLength: 5 },
).map(makeConfiguration);

const bodies = fc.oneof(
  kind("pre_vote_request", { lastIndex: indexes, lastTerm: terms }),
  kind("vote_request", {
    lastIndex: indexes,
    lastTerm: terms,
    cause: fc.constantFrom("timeout" as const, "transfer" as const),
  }),
  kind("pre_vote_response", { vote: votes }),
  kind("vote_response", { vote: votes }),
  kind("append_accepted", { matchIndex: indexes }),
  kind("append_rejected", {
    prevIndex: indexes,
    hintIndex: indexes,
    hintTerm: terms,
  }),
  kind("heartbeat", {
    commitIndex: fc.constant(logIndex(0)),
    matchIndex: indexes,
    matchTerm: terms,
    lastIndex: indexes,
    round: counts,
  }),
  kind("heartbeat_response", {
    round: counts,
    lastIndex: indexes,
    acknowledged: fc.constantFrom("kept" as const, "lost" as const),
  }),
  kind("snapshot_response", { startIndex: indexes, position: counts }),
  kind("timeout_now", {}),
  kind("read_request", { context: numbers }),
  kind("read_response", { context: numbers, index: indexes }),
);

const plain = fc.tuple(envelopes, bodies).map(([envelope, body]) =>
  ({ ...envelope, ...body }) as Message & Outgoing
);

Deno.test("decodeMessage() round-trips encodeMessage()", async () => {
  await fc.assert(fc.property(plain, (message) => {
    assert.deepEqual(decode(encodeMessage(message)), message);
  }));
});

Deno.test("decodeMessage() preserves the raw bytes of entries", async () => {
  const counts = fc.nat({ max: 5 });
  await fc.assert(fc.property(envelopes, counts, (envelope, count) => {
    const entries = Array.from({ length: count }, (_, at) => entry(8 + at));
    const append = {
      ...envelope,
      kind: "append" as const,
      term: term(9),
      prevIndex: logIndex(7),
      prevTerm: term(3),
      commitIndex: logIndex(5),
    };
    const raw = entries.map((it) => it.raw);
    const parts = encodeMessage({
      ...append,
      range: undefined,
      way: "in_order",
    }, {
      kind: "entries",
      raw,
    });
    assert.deepEqual(decode(parts), { ...append, entries });
    raw.forEach((bytes, at) => assert.equal(parts[1 + at], bytes));
  }));
});

Deno.test("decodeMessage() round-trips a snapshot chunk", () => {
  const { message, attachment } = createSnapshot(new Uint8Array([1, 2, 3]));
  const { chunkBytesMax: _, ...head } = message;
  const { chunk, stateSizeBytes, stateChecksum } = attachment;
  assert.deepEqual(
    decode(encodeMessage(message, attachment)),
    { ...head, chunk, stateSizeBytes, stateChecksum },
  );
});

Deno.test("decodeMessage() either decodes a damaged message or throws corrupt", async () => {
  const damage = fc.record({ at: fc.nat(), to: fc.nat({ max: 255 }) });
  await fc.assert(fc.property(plain, damage, (message, { at, to }) => {
    const bytes = concatBytes(encodeMessage(message));
    bytes[at % bytes.length] = to;
    ignoreCorrupt(() => decodeMessage(bytes, parse));
  }));
});

Deno.test("decodeMessage() rejects terms, indexes and rounds above the limit", () => {
  const tooLarge = 2 ** 48 + 1;
  const envelope = { group: "l", from: "a", to: "b", term: term(3) };
  const rows: Outgoing[] = [
    {
      ...envelope,
      kind: "vote_request",
      term: term(2 ** 53 - 2),
      lastIndex: logIndex(1),
      lastTerm: term(1),
      cause: "transfer",
    },
    { ...envelope, kind: "append_accepted", matchIndex: logIndex(tooLarge) },
    {
      ...envelope,
      kind: "heartbeat",
      commitIndex: logIndex(0),
      matchIndex: logIndex(0),
      matchTerm: term(0),
      lastIndex: logIndex(0),
      round: tooLarge,
    },
  ];
  for (const message of rows) {
    assert.throws(
      () => decode(encodeMessage(message)),
      (error) => isProglogError(error, "corrupt"),
      message.kind,
    );
  }
});

Deno.test("heartbeats and their responses carry a storage report after the fields of 0.2.0", async () => {
  const heartbeats = plain.filter(({ kind }) => kind.startsWith("heartbeat"));
  const reports = fc.record({
    space: fc.constantFrom("ok", "low", "full"),
    baseIndex: indexes,
    hasMissingRecords: fc.boolean(),
  });
  await fc.assert(fc.property(heartbeats, reports, (message, report) => {
    const reporting = { ...message, storage: { ...report } };
    assert.deepEqual(decode(encodeMessage(reporting)), reporting);
    const released = concatBytes(encodeMessage(message));
    const extended = concatBytes(encodeMessage(reporting));
    assert.deepEqual(extended.subarray(0, released.length), released);
  }));
});

Deno.test("pre-vote messages carry the report of their sender", () => {
  const envelope = { group: "l", from: "a", to: "b", term: term(9) };
  const last = { index: logIndex(7), term: term(2) };
  const forcedLast = { index: logIndex(8), term: term(3) };
  const rows: Outgoing[] = [
    {
      ...envelope,
      kind: "pre_vote_request",
      lastIndex: last.index,
      lastTerm: last.term,
      report: { last, isDoubtful: false, canLead: true },
    },
    {
      ...envelope,
      kind: "pre_vote_response",
      vote: "refused",
      report: { last, isDoubtful: true, canLead: false, forcedLast },
    },
  ];
  for (const message of rows) {
    assert.deepEqual(decode(encodeMessage(message)), message);
  }
});

Deno.test("heartbeats and vote responses carry forced elections", () => {
  const envelope = { group: "l", from: "a", to: "b", term: term(9) };
  const [index, none] = [logIndex(7), logIndex(0)];
  const forcedElections = [3, 9].map((number) => ({
    term: term(number),
    last: { index, term: term(2) },
  }));
  const heartbeat = {
    ...envelope,
    kind: "heartbeat",
    commitIndex: none,
    matchIndex: none,
    matchTerm: term(0),
    lastIndex: index,
    round: 1,
    storage: { space: "low", baseIndex: index, hasMissingRecords: false },
    forcedElections,
  } as const;
  const packs = {
    manifestName: "name",
    manifestIndex: index,
    stagedIndex: none,
    wantedIndex: none,
    erasedIndex: none,
    isAdopting: false,
    isOnMajority: true,
    sync: { index, isDeferred: true },
    pressure: { segmentBytes: 2 ** 40, limitBytes: 1, ceilingBytes: 2 },
    isServingBackup: true,
  };
  const vote = { ...envelope, kind: "vote_response", vote: "granted" } as const;
  const rows: Outgoing[] = [
    heartbeat,
    { ...heartbeat, storage: { ...heartbeat.storage, packs } },
    { ...vote, isDoubtExpired: true, forcedElections },
  ];
  for (const message of rows) {
    assert.deepEqual(decode(encodeMessage(message)), message);
    const early = encodeMessage({ ...message, term: term(8) });
    assert.throws(() => decode(early), /in a future term/);
  }
  const tooMany = new Array(9).fill(forcedElections[0]);
  const bytes = encodeMessage({ ...vote, forcedElections: tooMany });
  assert.throws(() => decode(bytes), /too many forced elections/);
});

Deno.test("decodeMessage() throws corrupt for every truncated message", async () => {
  await fc.assert(fc.property(plain, (message) => {
    const bytes = concatBytes(encodeMessage(message));
    for (let length = 0; length < bytes.length; length++) {
      // Versions before 0.6.0 end a vote response here.
      if (message.kind === "vote_response" && length === bytes.length - 2) {
        assert.deepEqual(decode([bytes.subarray(0, length)]), message);
        continue;
      }
      assert.throws(
        () => decodeMessage(bytes.subarray(0, length), parse),
        (error) => isProglogError(error, "corrupt"),
      );
    }
  }));
});

Deno.test("decodeMessage() throws only corrupt for arbitrary bytes", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
    ignoreCorrupt(() => decodeMessage(bytes, parse));
    bytes.set([2, 1 + (bytes[1] ?? 0) % 14].slice(0, bytes.length));
    ignoreCorrupt(() => decodeMessage(bytes, parse));
  }));
});

const badAppends: Readonly<Record<string, readonly ReceivedEntry[]>> = {
  "entries that do not follow prevIndex": [entry(9)],
  "entries with a gap": [entry(8), entry(10)],
  "an entry with a higher term than the message": [
    { ...entry(8), raw: new Uint8Array([8, 10, 0]) },
  ],
  "entries with decreasing terms": [entry(8), {
    ...entry(9),
    raw: new Uint8Array([9, 3, 0]),
  }],
};

for (const [name, entries] of Object.entries(badAppends)) {
  Deno.test(`decodeMessage() rejects ${name}`, () => {
    const message = {
      kind: "append" as const,
      group: "default",
      from: "a",
      to: "b",
      term: term(9),
      prevIndex: logIndex(7),
      prevTerm: term(4),
      commitIndex: logIndex(0),
      range: undefined,
      way: "in_order" as const,
    };
    const raw = entries.map((it) => it.raw);
    const parts = encodeMessage(message, { kind: "entries", raw });
    assert.throws(() => decode(parts), (e) => isProglogError(e, "corrupt"));
  });
}

Deno.test("decodeMessage() ignores trailing fields and kinds from later versions", () => {
  const envelope = { group: "l", from: "a", to: "b", term: term(3) };
  const matchIndex = logIndex(4);
  const message = {
    ...envelope,
    kind: "append_accepted",
    matchIndex,
    commitNews: "later",
  } as const;
  const bytes = concatBytes(encodeMessage(message));
  assert.deepEqual(decode([bytes, Uint8Array.of(1, 2)]), message);
  bytes[1] = 200;
  assert.equal(decodeMessage(bytes, parse), undefined);
});

Deno.test("decodeMessage() accepts responses from version 0.1.0, which lack commitNews", () => {
  const envelope = { group: "l", from: "a", to: "b", term: term(3) };
  const [matchIndex, lastIndex] = [logIndex(4), logIndex(5)];
  const kept = { lastIndex, round: 2, acknowledged: "kept" } as const;
  const responses = [
    { ...envelope, kind: "append_accepted", matchIndex },
    { ...envelope, kind: "heartbeat_response", ...kept },
  ] as const;
  for (const response of responses) {
    const before = concatBytes(encodeMessage(response));
    const today = concatBytes(
      encodeMessage({ ...response, commitNews: "later" }),
    );
    assert.deepEqual(today, concatBytes([before, Uint8Array.of(1)]));
    assert.deepEqual(decode([before]), response);
    assert.deepEqual(decode([today]), { ...response, commitNews: "later" });
  }
});

Deno.test("decodeMessage() rejects a chunk that extends past the snapshot", () => {
  const { message, attachment } = createSnapshot(new Uint8Array(3));
  const parts = encodeMessage(message, { ...attachment, stateSizeBytes: 4 });
  assert.throws(() => decode(parts), (e) => isProglogError(e, "corrupt"));
});

Deno.test("decodeConfiguration() round-trips encodeConfiguration()", async () => {
  await fc.assert(fc.property(configurations, (configuration) => {
    const bytes = encodeConfiguration(configuration);
    assert.deepEqual(decodeConfiguration(bytes), configuration);
  }));
});

Deno.test("encodeConfiguration() rejects a name longer than 255 bytes", () => {
  const member = { id: "a", name: "x".repeat(256), address: "", role: "voter" };
  assert.throws(
    () => encodeConfiguration({ members: [member as never] }),
    (error) => isProglogError(error, "too_large"),
  );
});

function kind<K extends string, T>(
  name: K,
  fields: { [F in keyof T]: fc.Arbitrary<T[F]> },
): fc.Arbitrary<T & { kind: K }> {
  return fc.record(fields).map((body) =>
    ({ kind: name, ...body }) as T & { kind: K }
  );
}

/** Returns a three-byte test entry: index, term and padding. */
function entry(index: number): ReceivedEntry {
  const raw = new Uint8Array([index, 4, 0]);
  return { kind: "data", index: logIndex(index), term: term(4), raw };
}

function parse(raw: Uint8Array): ReceivedEntry[] {
  if (raw.length % ENTRY_SIZE_BYTES !== 0) {
    throw new ProglogError("corrupt", "Cannot split entries");
  }
  const entries: ReceivedEntry[] = [];
  for (let from = 0; from < raw.length; from += ENTRY_SIZE_BYTES) {
    const bytes = raw.slice(from, from + ENTRY_SIZE_BYTES);
    entries.push({
      kind: "data",
      index: logIndex(bytes[0] ?? 0),
      term: term(bytes[1] ?? 0),
      raw: bytes,
    });
  }
  return entries;
}

function createSnapshot(chunk: Uint8Array) {
  const message = {
    kind: "snapshot" as const,
    group: "default",
    from: "a",
    to: "b",
    term: term(9),
    start: { index: logIndex(4), term: term(2) },
    configuration: makeConfiguration([
      { id: "a", name: "one", address: "h:1", role: "voter" },
    ]),
    position: 2,
    chunkBytesMax: chunk.length,
  };
  const attachment: Attachment & { kind: "state" } = {
    kind: "state",
    stateSizeBytes: 5,
    stateChecksum: 0xfedcba98,
    chunk,
  };
  return { message, attachment };
}

function decode(parts: readonly Uint8Array[]): Message {
  const message = decodeMessage(concatBytes(parts), parse);
  assert.ok(message !== undefined);
  return message;
}

function ignoreCorrupt(work: () => void): void {
  try {
    work();
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
  }
}
