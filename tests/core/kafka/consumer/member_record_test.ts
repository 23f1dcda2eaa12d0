/** Pins the stored bytes of a member of the consumer protocol. */
import assert from "node:assert/strict";
import {
  decodeMembers,
  encodeProgress,
  encodeSettings,
  NO_PROGRESS,
  NO_SETTINGS,
  toStoredMember,
} from "../../../../core/kafka/consumer/member_record.ts";
import { toPartitionSet } from "../../../../core/kafka/consumer/partitions.ts";

const MEMBER = {
  id: "m",
  instanceId: "i",
  settings: {
    ...NO_SETTINGS,
    subject: "s",
    rackId: "r",
    topics: ["t"],
    topicRegex: ".",
    assignor: "a",
    protocolNames: ["p"],
  },
  progress: {
    ...NO_PROGRESS,
    epoch: 5,
    previousEpoch: 4,
    assigned: toPartitionSet([{ topicId: 7, topic: "t", index: 1, epoch: 3 }]),
    revoking: toPartitionSet([{ topicId: 7, topic: "t", index: 2, epoch: 4 }]),
  },
};

function fromHex(text: string): Uint8Array {
  return Uint8Array.fromHex(text.replaceAll(" ", ""));
}

Deno.test("decodeMembers() reads the permanent layout, and skips a classic member", () => {
  const metadata = fromHex(
    "0001 00000001 000174 0000000f 0173 010172 0100 012e 010161 010170 00000000",
  );
  const assignment = fromHex(
    "0000 00000001 000174 00000002 00000001 00000002 00000017 00000005 00000004 01070174010103 01070174010204 00",
  );
  assert.deepEqual(encodeSettings(MEMBER), metadata);
  assert.deepEqual(encodeProgress(MEMBER.progress), assignment);
  const stored = toStoredMember(MEMBER, { metadata, assignment });
  assert.deepEqual(decodeMembers([stored]), [{
    ...MEMBER,
    sharing: undefined,
  }]);
  const classic = { ...stored, metadata: fromHex("0000 00000000 ffffffff") };
  assert.deepEqual(decodeMembers([classic]), []);
});

Deno.test("decodeMembers() gives a borrower the lists of its holder, and skips it without one", () => {
  const records = [
    { ...MEMBER, id: "borrower", sharing: { id: 9, role: "borrower" } },
    { ...MEMBER, id: "holder", sharing: { id: 9, role: "holder" } },
  ] as const;
  const encoded = [
    "0001 00000000 00000010 0173 010172 00 012e 010161 010170 0901 00000000",
    "0001 00000001 000174 00000011 0173 010172 0100 012e 010161 010170 0900 00000000",
  ].map(fromHex);
  assert.deepEqual(records.map(encodeSettings), encoded);
  const assignment = encodeProgress(MEMBER.progress);
  const [borrower, holder] = records.map((record, index) =>
    toStoredMember(record, { metadata: encoded[index], assignment })
  );
  assert.deepEqual(decodeMembers([borrower, holder]), records);
  assert.deepEqual(decodeMembers([borrower]), []);
  assert.deepEqual(decodeMembers([{ ...holder, id: "old" }, holder]), [
    records[1],
  ]);
});
