/**
 * Reads an entire log from one specific node. The CLI cannot do this, because
 * it fails over to other servers.
 */
import assert from "node:assert/strict";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { GrpcClient } from "../../../net/protocol/grpc/grpc_client.ts";
import type { Consistency } from "../../../net/service/types.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
} from "../../../net/rpc/log_messages.ts";
import type { Cluster } from "./cluster.ts";
import { callNode } from "./node_link.ts";
import { until } from "./process.ts";

const BATCH_BYTES = 256 * 1024;

/**
 * Returns all values of the default log, and asserts that it starts at offset
 * 0. Retries until the node serves the read.
 */
export async function readNode(
  cluster: Pick<Cluster, "address">,
  name: string,
  consistency: Consistency = "linearizable",
): Promise<string[]> {
  const { lowestOffset, values } = await readRetained(cluster, name, {
    consistency,
  });
  assert.equal(lowestOffset, 0, `${name} has lost its first records`);
  return values;
}

/** The records that a node still retains. */
export interface RetainedRecords {
  readonly lowestOffset: number;
  readonly values: string[];
}

/**
 * Returns the retained values of a log and the offset of the first. Retries
 * until the node serves the read.
 */
export async function readRetained(
  cluster: Pick<Cluster, "address">,
  name: string,
  { consistency = "linearizable", log = "" }: {
    consistency?: Consistency;
    log?: string;
  } = {},
): Promise<RetainedRecords> {
  let retained: RetainedRecords | undefined;
  await until(`${name} serves reads`, async () => {
    retained = await callNode(
      cluster.address(name),
      (client) => readOnce(client, { name, consistency, log }),
    );
    return retained !== undefined;
  });
  assert.ok(retained);
  return retained;
}

async function readOnce(
  client: GrpcClient,
  { name, consistency, log }: {
    name: string;
    consistency: Consistency;
    log: string;
  },
): Promise<RetainedRecords> {
  const request = encodeConsumeRequest({
    start: "earliest",
    offset: 0,
    log,
    batchBytesMax: BATCH_BYTES,
    stopsAtEnd: true,
    consistency,
  });
  let lowestOffset: number | undefined;
  const values: string[] = [];
  const text = new TextDecoder();
  const messages = client.serverStream(
    "/log.v1.Log/ConsumeStream",
    request,
  );
  for await (const message of messages) {
    const batch = decodeConsumeBatch(message);
    lowestOffset ??= batch.baseOffset;
    const expected = lowestOffset + values.length;
    assert.equal(
      batch.baseOffset,
      expected,
      `${name}: missing or duplicate offset`,
    );
    const cursor = new RecordCursor(batch.records);
    while (cursor.next()) {
      const { bytes, valueStart, valueEnd } = cursor;
      values.push(text.decode(bytes.subarray(valueStart, valueEnd)));
    }
  }
  return { lowestOffset: lowestOffset ?? 0, values };
}
