/** The Kafka and native transactions of an archive, and their check. */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { GroupClient } from "../net/gateway/kafka/support/group_client.ts";
import { TransactionalProducer } from "../support/transactional_producer.ts";
import type { Clients } from "./sample_data.ts";

const KAFKA_LOG = "ledger";
const NATIVE_LOG = "receipts";
const PRODUCER_FENCED = 90;
const GROUP = "auditors";
/** An idempotent native transaction. The check repeats it. */
const NATIVE_REQUEST = {
  producer_id: "4243",
  sequence: "1",
  appends: [{ log: NATIVE_LOG, records: [{ value: btoa("once") }] }],
};

/** The transaction that was open when the archive was written. */
export interface ExpectedTransactions {
  /** The identity of its producer. The producer ID is decimal. */
  readonly producer: {
    transactionalId: string;
    producerId: string;
    producerEpoch: number;
  };
  /** Whether a restore has aborted it. */
  readonly isAborted: boolean;
}

/** The logs that the transactions write to. `checkTransactions` checks their records. */
export const TRANSACTION_LOGS = { [KAFKA_LOG]: {}, [NATIVE_LOG]: {} };

/** Writes the transactions that are then packed, and returns their producer. */
export async function writePackedTransactions(
  { client, api, kafka }: Clients,
): Promise<TransactionalProducer> {
  for (const log of [KAFKA_LOG, NATIVE_LOG]) await client.logs.create(log);
  await api.call("proglog.v1.Transactions/Transact", NATIVE_REQUEST);
  const producer = await TransactionalProducer.start(kafka.connection, "bank");
  await commitAndAbort(producer, "first");
  await commitAndAbort(producer, "second");
  return producer;
}

/** Writes the transactions that stay in segments, and leaves the last one open. */
export async function writeUnpackedTransactions(
  client: ProglogClient,
  producer: TransactionalProducer,
): Promise<void> {
  await client.transact({
    appends: [{ log: NATIVE_LOG, records: ["unpacked"], expectNextOffset: 1 }],
  });
  await commitAndAbort(producer, "third");
  await producer.send({ topic: KAFKA_LOG }, ["open"]);
  await producer.sendOffset({ groupId: GROUP, topic: NATIVE_LOG, offset: 2 });
}

/** Checks the records, and commits the open transaction, which would delay packing. */
export async function checkTransactions(
  { client, api, kafka }: Clients,
  expected: ExpectedTransactions,
): Promise<void> {
  const read = (log: string) =>
    Array.fromAsync(
      client.records({ log, consistency: "linearizable" }),
      ({ offset, value }) => `${offset} ${new TextDecoder().decode(value)}`,
    );
  await api.call("proglog.v1.Transactions/Transact", NATIVE_REQUEST);
  assert.deepEqual(await read(NATIVE_LOG), ["0 once", "1 unpacked"]);
  const committed = ["0 first", "3 second", "6 third"];
  assert.deepEqual(await read(KAFKA_LOG), committed);
  const producer = new TransactionalProducer(
    kafka.connection,
    { ...expected.producer, producerId: BigInt(expected.producer.producerId) },
  );
  assert.equal(
    await producer.commit(),
    expected.isAborted ? PRODUCER_FENCED : 0,
  );
  if (expected.isAborted) return;
  assert.deepEqual(await read(KAFKA_LOG), [...committed, "9 open"]);
  const group = new GroupClient(kafka.connection, GROUP);
  assert.equal(await group.fetch(NATIVE_LOG), 2);
  // The later checks expect only the groups of the archive.
  assert.equal(await group.delete(), 0);
}

async function commitAndAbort(
  producer: TransactionalProducer,
  value: string,
): Promise<void> {
  await producer.send({ topic: KAFKA_LOG }, [value]);
  await producer.commit();
  await producer.send({ topic: KAFKA_LOG }, ["aborted", "aborted"]);
  await producer.abort();
}
