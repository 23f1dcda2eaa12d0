/** Pins the stored bytes of a member of the consumer protocol. */
import assert from "node:assert/strict";
import {
  decodeMember,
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

Deno.test("decodeMember() reads the permanent layout, and skips a classic member", () => {
  const metadata = fromHex(
    "0001 00000001 000174 0000000f 0173 010172 0100 012e 010161 010170 00000000",
  );
  const assignment = fromHex(
    "0000 00000001 000174 00000002 00000001 00000002 00000017 00000005 00000004 01070174010103 01070174010204 00",
  );
  assert.deepEqual(encodeSettings(MEMBER.settings), metadata);
  assert.deepEqual(encodeProgress(MEMBER.progress), assignment);
  const stored = toStoredMember(MEMBER, { metadata, assignment });
  assert.deepEqual(decodeMember(stored), MEMBER);
  assert.equal(
    decodeMember({ ...stored, metadata: fromHex("0000 00000000 ffffffff") }),
    undefined,
  );
});
