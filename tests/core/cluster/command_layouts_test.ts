/**
 * Pins the bytes of every replicated command, and how malformed ones are rejected.
 * The bytes are stored in log entries, so an existing row must never change.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ByteReader, ByteWriter } from "../../../core/bytes/byte_codec.ts";
import {
  decodeAtomicCommand,
  decodeAtomicResult,
  encodeAtomicCommand,
  encodeAtomicResult,
} from "../../../core/cluster/atomic_writes/commands.ts";
import {
  decodeGeneration,
  decodeGroupCommand,
  encodeGeneration,
  encodeGroupCommand,
  readGroup,
  UPLOAD,
  writeGroup,
} from "../../../core/cluster/groups/consumer_group_codec.ts";
import {
  decodeCursorCommand,
  encodeCursorCommand,
} from "../../../core/cluster/cursors/cursor_commands.ts";
import {
  decodeLogCommand,
  encodeLogCommand,
} from "../../../core/cluster/logs/log_commands.ts";
import {
  decodeQueueCommand,
  encodeQueueCommand,
} from "../../../core/cluster/queues/queue_commands.ts";
import {
  decodeRestoreCommand,
  encodeRestoreCommand,
} from "../../../core/cluster/restore_state.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../core/cluster/section_codec.ts";
import {
  decodeStorageCommand,
  encodeStorageCommand,
} from "../../../core/cluster/storage/storage_state.ts";
import {
  encodeTopicCommand,
  type TopicCommand,
  tryDecodeTopicCommand,
} from "../../../core/cluster/topics/topic_commands.ts";
import { type LogId, logIndex } from "../../../core/ids.ts";
import { finishSteps } from "../../../core/timing/steps.ts";
import { TOPICS } from "../../../core/cluster/section_tags.ts";
import { createSections } from "../../support/sections.ts";

const id = 300 as LogId;
const logIds = [id, 301 as LogId, 500 as LogId];
const cursor = { logId: id, name: "c" };
const queue = { ...cursor, epoch: 7 };
const noChange = {
  retentionBytes: undefined,
  retentionMs: undefined,
  labels: new Map<string, string>(),
};
const change = {
  retentionBytes: 1_000,
  retentionMs: Infinity,
  labels: new Map([["k", "é"], ["gone", ""]]),
};
const configs = new Map([["a", "1"]]);
const address = { url: "u", endpoint: "e", region: "r" };
const group = { id: "g", cursorName: "c", owner: "o" };
const part = { checksum: 0xf1020304, position: 5, bytes: Uint8Array.of(8, 9) };
const member = {
  id: "m",
  instanceId: undefined,
  clientId: "c",
  clientHost: "h",
  sessionTimeoutMs: 1,
  rebalanceTimeoutMs: -1,
  metadata: Uint8Array.of(2),
  assignment: Uint8Array.of(3, 4),
};
const generation = {
  id: 5,
  protocolType: "t",
  protocolName: "p",
  leaderId: "l",
  members: [member, { ...member, instanceId: "i" }],
};

testLayout(encodeLogCommand, decodeLogCommand, [
  ["0101610162eb070202016b02c3a904676f6e6500", {
    kind: "create",
    name: "a",
    createdBy: "b",
    change,
  }],
  ["02ac02000100", {
    kind: "alter",
    id,
    change: { ...noChange, retentionMs: "default" },
  }],
  ["02ac02030000", {
    kind: "alter",
    id,
    change: { ...noChange, retentionBytes: 0 },
  }],
  ["03ac02", { kind: "delete", id }],
  ["04ac02016e", { kind: "rename", id, name: "n" }],
  ["05ac02ffffffffffffff0f02", {
    kind: "trim",
    id,
    startOffset: 2 ** 53 - 1,
    firstIndex: 2,
  }],
  ["068001", { kind: "carried", beforeIndex: 128 }],
  ["07ac020a", { kind: "adjust_size", id, deltaBytes: 5 }],
  ["07ac0209", { kind: "adjust_size", id, deltaBytes: -5 }],
]);

testLayout(encodeCursorCommand, decodeCursorCommand, [
  ["01ac02016302010162", {
    kind: "put",
    ...cursor,
    offset: 2,
    holdBytesMax: 0,
    createdBy: "b",
  }],
  ["01ac0201630200", {
    kind: "put",
    ...cursor,
    offset: 2,
    holdBytesMax: undefined,
    createdBy: "",
  }],
  ["02ac0201630702ac0201630703", {
    kind: "commit",
    commits: [{ ...queue, offset: 2 }, { ...queue, offset: 3 }],
  }],
  ["03ac02016302", {
    kind: "reset",
    ...cursor,
    offset: 2,
    expectedOffset: undefined,
  }],
  ["03ac0201630200", {
    kind: "reset",
    ...cursor,
    offset: 2,
    expectedOffset: 0,
  }],
  ["04ac020163", { kind: "delete", ...cursor }],
  ["05ac02016301680203", {
    kind: "acquire",
    ...cursor,
    holder: "h",
    leaseMs: 2,
    expectedEpoch: 3,
  }],
  ["06ac02016307", { kind: "release", ...queue }],
]);

const opening = { kind: "open", ...cursor, offset: 9, createdBy: "b" } as const;

testLayout(encodeQueueCommand, decodeQueueCommand, [
  ["01ac020163090401020162", {
    ...opening,
    attemptsMax: 3,
    retryMs: 0,
    isByKey: true,
  }],
  ["07ac020163090401020162", {
    ...opening,
    attemptsMax: 3,
    retryMs: 0,
    isByKey: true,
    isPrivate: true,
  }],
  ["01ac020163090005010162", {
    ...opening,
    attemptsMax: undefined,
    retryMs: 4,
    isByKey: false,
  }],
  ["01ac020163090400000162", {
    ...opening,
    attemptsMax: 3,
    retryMs: undefined,
    isByKey: undefined,
  }],
  ["02ac02016307010a0b020c0d0e030f100172041112130172051415", {
    kind: "settle",
    ...queue,
    outcomes: [
      { kind: "done", offset: 10, count: 11 },
      { kind: "retry", offset: 12, attempts: 13, dueMs: 14, reason: "" },
      { kind: "dead", offset: 15, attempts: 16, reason: "r" },
      { kind: "retry", offset: 17, attempts: 18, dueMs: 19, reason: "r" },
      { kind: "deleted", offset: 20, count: 21 },
    ],
  }],
  ["03ac0201630702", { kind: "buried", ...queue, letterNumber: 2 }],
  ["04ac02016307017702", { kind: "join", ...queue, worker: "w", leaseMs: 2 }],
  ["05ac020163070177", { kind: "leave", ...queue, worker: "w" }],
  ["06ac0201630709", { kind: "reserve", ...queue, endOffset: 9 }],
]);

testLayout(encodeTopicBytes, decodeTopicBytes, [
  ["010174016203eb070202016b02c3a904676f6e65000101610131", {
    kind: "create",
    name: "t",
    createdBy: "b",
    partitionCount: 3,
    change,
    configs,
  }],
  ["02ac0201620203", {
    kind: "grow",
    id,
    createdBy: "b",
    previousCount: 2,
    partitionCount: 3,
  }],
  ["03ac02000000000101610131", {
    kind: "configure",
    id,
    change: noChange,
    previousConfigs: new Map(),
    configs,
  }],
  ["0403ac0201c701", { kind: "delete", logIds }],
  ["0503ac0201c7010101610131", { kind: "adopt", logIds, configs }],
]);

testLayout(encodeGroupCommand, decodeGroupCommand, [
  ["0101670163016f02ac020005016dac02010600", {
    kind: "commit",
    commits: [{
      group,
      offsets: [
        { logId: id, offset: 5, metadata: "m" },
        { logId: id, offset: -6, metadata: "" },
      ],
    }],
  }],
  ["02f1020304050809", { kind: "part", ...part }],
  ["03f1020304050809", { kind: "save", ...part }],
  ["040167ac02ad02f403", { kind: "delete_offsets", groupId: "g", logIds }],
  ["0502c3a9", { kind: "delete", groupId: "é" }],
  ["060501610162", {
    kind: "expire",
    idleBeforeMs: 5,
    cursorNames: ["a", "b"],
  }],
  ["0701670163016f01ac020005016d", {
    kind: "import",
    commits: [{ group, offsets: [{ logId: id, offset: 5, metadata: "m" }] }],
  }],
]);

testLayout(encodeGeneration, decodeGeneration, [
  [
    "01670163016f0000000501740170016c02016d000163016800000001ffffffff0102020304016d0101690163016800000001ffffffff0102020304",
    { group, generation, removedIds: undefined },
  ],
  ["01670163016f0000000501740170016c0001016d", {
    group,
    generation: { ...generation, members: [] },
    removedIds: ["m"],
  }],
]);

const offsets = new Map([[id, { negativeOffset: -2, metadata: "m" }]]);

const encodeGroups = ({ groups, upload }) => {
  const writer = new ByteWriter();
  writer.varint(groups.length);
  for (const group of groups) finishSteps(writeGroup(writer, group));
  UPLOAD.write(writer, upload);
  return writer.finish();
};
const decodeGroups = (bytes: Uint8Array) => {
  const { consumerGroups } = createSections();
  loadSection(consumerGroups, bytes);
  const reader = new ByteReader(toSectionBytes(consumerGroups), "the groups");
  const groups = Array.from(
    { length: reader.varint() },
    () => finishSteps(readGroup(reader)),
  );
  return { groups, upload: UPLOAD.read(reader) };
};

testLayout(encodeGroups, decodeGroups, [
  ["0101670163016f050001ac020102016d000000010809", {
    groups: [{ ...group, activeMs: 5, generation: undefined, offsets }],
    upload: { checksum: 1, bytes: part.bytes },
  }],
  ["0101670163016f05010000000501740170016c0001ac020102016d", {
    groups: [{
      ...group,
      activeMs: 5,
      generation: { ...generation, members: [] },
      offsets,
    }],
    upload: undefined,
  }],
]);

testLayout(
  (command) => encodeStorageCommand(command).bytes,
  decodeStorageCommand,
  [
    ["01010006", {
      kind: "configure",
      change: { backupIntervalMs: 0, eraseWithinMs: 5 },
    }],
    ["02017501650172", { kind: "archive", address }],
    ["03016e016805", {
      kind: "publish",
      manifest: { name: "n", home: "h", index: logIndex(5) },
    }],
    ["04", { kind: "erase" }],
    ["070901050100", {
      kind: "clock",
      state: {
        wallMs: 9,
        forward: [{ sizeMs: 5, elapsedMs: 1 }],
        backward: [],
      },
    }],
    ["080102", { kind: "extend_erasure", oldest: { index: 1, timeMs: 2 } }],
    ["05017501650172", { kind: "relocate", address }],
    ["0601630170", { kind: "fork", fork: { clusterId: "c", prefix: "p" } }],
  ],
);

testLayout(encodeRestoreCommand, decodeRestoreCommand, [
  ["010162050809", {
    kind: "part",
    backup: "b",
    position: 5,
    bytes: part.bytes,
  }],
  ["02016205", { kind: "begin", backup: "b", epochsBefore: 5 }],
  ["030162", { kind: "end", backup: "b" }],
]);

Deno.test("the decoders reject a malformed command with the reason and the position", () => {
  const rows = [
    [decodeLogCommand, "", "unexpected end of input reading 1 bytes at byte 0"],
    [decodeLogCommand, "00", "its kind is unknown at byte 1"],
    [decodeLogCommand, "08", "its kind is unknown at byte 1"],
    [decodeLogCommand, "030100", "1 unexpected trailing bytes at byte 2"],
    [decodeLogCommand, "040101ff", "a string is not valid UTF-8 at byte 4"],
    [decodeCursorCommand, "07", "its kind is unknown at byte 1"],
    [
      decodeCursorCommand,
      "02010000",
      "unexpected end of input reading 1 bytes at byte 4",
    ],
    [decodeQueueCommand, "08", "its kind is unknown at byte 1"],
    [
      decodeQueueCommand,
      "0201000007",
      "an outcome has an unknown kind at byte 5",
    ],
    [decodeGroupCommand, "7f", "its kind is unknown at byte 1"],
    [
      decodeGroupCommand,
      "01000000010100ffffffffffffff7f00",
      "an offset exceeds 2^53 - 1 at byte 15",
    ],
    [decodeStorageCommand, "7f", "its kind is unknown at byte 1"],
    [decodeStorageCommand, "0400", "1 unexpected trailing bytes at byte 1"],
    [decodeRestoreCommand, "04", "its kind is unknown at byte 1"],
  ] as const;
  for (const [decode, hex, reason] of rows) {
    assert.throws(
      () => decode(fromHex(hex)),
      (error: Error & { code?: string }) =>
        error.code === "corrupt" && error.message.endsWith(`: ${reason}`),
      `${decode.name}(${hex})`,
    );
  }
});

Deno.test("tryDecodeTopicCommand() returns undefined for an invalid partition count or a repeated log", () => {
  for (const hex of ["0400", "02010001ffffff7f", "04020100", "06"]) {
    assert.equal(
      tryDecodeTopicCommand({ section: TOPICS, bytes: fromHex(hex) }),
      undefined,
      hex,
    );
  }
});

Deno.test("decodeRestoreCommand() ignores trailing bytes, as released versions do", () => {
  assert.deepEqual(decodeRestoreCommand(fromHex("030162ff")), {
    kind: "end",
    backup: "b",
  });
});

const requestKey = { producerId: 1n, sequence: 2, checksum: 3 };
const idempotencyKey = {
  logId: id,
  digest: "d",
  targets: 4,
  owner: 5,
  ttlMs: 6,
};

testLayout(encodeAtomicCommand, decodeAtomicCommand, [
  [
    "01000000000000000102000000030100ac0205010109" +
    "01ac02016306000701ac0201630608",
    {
      kind: "write",
      ...requestKey,
      appends: [{
        position: 0,
        logId: id,
        expectedOffset: 4,
        count: 1,
        records: Uint8Array.of(9),
      }],
      commits: [{ ...cursor, epoch: 6, from: undefined, offset: 7 }],
      jobs: [{ ...cursor, epoch: 6, offset: 8 }],
      idempotencyKey: undefined,
    },
  ],
  ["0100000000000000010200000003000000ac020164000000040000000506", {
    kind: "write",
    ...requestKey,
    appends: [],
    commits: [],
    jobs: [],
    idempotencyKey,
  }],
  ["0300000000000000010200000003ac02016400000004000000050609", {
    kind: "reject_if_new",
    ...requestKey,
    idempotencyKey,
    error: Uint8Array.of(9),
  }],
  ["020000000000000001020000000309", {
    kind: "reject",
    ...requestKey,
    error: Uint8Array.of(9),
  }],
  [
    "040000000000000001020000000300000001ac0204" +
    "016b01090000016b01090601016b010900020708016b01090003",
    {
      kind: "ledger_write",
      ...requestKey,
      appends: [],
      commits: [],
      jobs: [],
      ledgers: [{
        logId: id,
        entries: [
          [undefined, { kind: "none" }],
          [5, { kind: "result" }],
          [undefined, { kind: "record", append: 7, record: 8 }],
          [undefined, { kind: "copy" }],
        ].map(([ttlMs, stamp]) => ({
          key: Uint8Array.of(0x6b),
          value: Uint8Array.of(9),
          ttlMs,
          stamp,
        })),
      }],
    },
  ],
  ["05000000000000000102000000030c", {
    kind: "known_key",
    ...requestKey,
    result: Uint8Array.of(12),
  }],
]);

testLayout(encodeAtomicResult, decodeAtomicResult, [
  ["01020304", { kind: "applied", offsets: [3, 4], partitions: undefined }],
  ["01020304020005", { kind: "applied", offsets: [3, 4], partitions: [0, 5] }],
  ["0209", { kind: "rejected", error: Uint8Array.of(9) }],
  ["0302", { kind: "superseded", sequence: 2 }],
  ["0401", { kind: "log_missing", position: 1 }],
  ["050102", { kind: "log_conflict", position: 1, nextOffset: 2 }],
  ["0601", { kind: "cursor_missing", position: 1 }],
  ["0701", { kind: "cursor_fenced", position: 1 }],
  ["080102", { kind: "cursor_conflict", position: 1, nextOffset: 2 }],
  ["0901", { kind: "job_lost", position: 1 }],
  ["0a", { kind: "reused" }],
  ["0b0103", { kind: "duplicate", offsets: [3], partitions: undefined }],
  ["0b01030105", { kind: "duplicate", offsets: [3], partitions: [5] }],
  ["0c", { kind: "key_reused" }],
  ["0d", { kind: "key_table_full" }],
  ["0e", { kind: "ledger_missing" }],
]);

/** Declares a test that each value has the bytes in its row, in both directions. */
function testLayout<Value>(
  encode: (value: Value) => Uint8Array,
  decode: (bytes: Uint8Array) => Value,
  rows: readonly (readonly [hex: string, value: NoInfer<Value>])[],
): void {
  Deno.test(`${decode.name}() and its encoder keep the released bytes`, () => {
    for (const [hex, value] of rows) {
      assert.equal(Buffer.from(encode(value)).toString("hex"), hex);
      assert.deepEqual(decode(fromHex(hex)), value);
    }
  });
}

function encodeTopicBytes(command: TopicCommand): Uint8Array {
  return encodeTopicCommand(command).bytes;
}

function decodeTopicBytes(bytes: Uint8Array): TopicCommand {
  return tryDecodeTopicCommand({ section: TOPICS, bytes }) ??
    assert.fail("The command is malformed");
}

function fromHex(hex: string): Uint8Array {
  return new Uint8Array(Buffer.from(hex, "hex"));
}
