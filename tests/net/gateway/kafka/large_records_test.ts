/** Tests the limits on large records with an agent's default options. */
import assert from "node:assert/strict";
import { RECORD_BYTES_DEFAULT } from "../../../../core/limits.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { PRODUCE } from "../../../../net/protocol/kafka/messages/records.ts";
import { compressBatch } from "../../../support/kafka_compression.ts";
import { testAgent } from "./support/kafka_agent.ts";
import { batchOf } from "./support/partition_world.ts";

const MIB = 1024 * 1024;
const { NONE, MESSAGE_TOO_LARGE } = KAFKA_ERROR;

testAgent(
  "Produce limits a batch as it was sent, and bounds its expansion",
  async (kafka, client) => {
    const configs = { "max.message.bytes": "50000000" };
    await client.topics.create("large", { partitionCount: 1, configs });
    const rows = [
      ["default", 5, "none", MESSAGE_TOO_LARGE],
      ["default", 5, "zstd", NONE],
      ["default", 9, "zstd", MESSAGE_TOO_LARGE],
      ["large", 10, "none", NONE],
      ["large", 32, "zstd", MESSAGE_TOO_LARGE],
    ] as const;
    for (const [name, size, codec, expected] of rows) {
      const plain = batchOf(["x".repeat(size * MIB)]);
      const records = codec === "none" ? plain : compressBatch(plain, codec);
      const { topics } = await kafka.request(PRODUCE, 9, {
        acks: -1,
        topics: [{ name, partitions: [{ records }] }],
      });
      assert.equal(
        topics[0].partitions[0].errorCode,
        expected,
        `${size} MiB, ${codec}`,
      );
      if (expected !== NONE) continue;
      const [{ value }] = await Array.fromAsync(client.records({ log: name }));
      assert.equal(value.length, size * MIB);
    }
  },
  { recordBytesMax: RECORD_BYTES_DEFAULT, messageBytesMax: 9 * MIB },
);
