/** A transactional producer whose requests pass through the server of a `TestBroker`. */
import assert from "node:assert/strict";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../../../net/protocol/kafka/messages/records.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../../../../net/protocol/kafka/messages/transactions.ts";
import { batchOf, type TestBroker } from "./partition_world.ts";
import type { TestConnection } from "./test_connection.ts";

const TRANSACTIONAL_BIT = 0x10;

/** The error code of a response, or "closed" if the server closed the connection instead. */
type Status = number | "closed";

/** A producer for topics with one partition. Its requests advance the virtual time. */
export class TransactionalProducer {
  readonly identity = {
    transactionalId: "",
    producerId: -1n,
    producerEpoch: -1,
  };
  connection: TestConnection;
  readonly #broker: TestBroker;
  readonly #sequences = new Map<string, number>();

  constructor(broker: TestBroker, transactionalId = "t") {
    this.#broker = broker;
    this.connection = broker.connect();
    this.identity.transactionalId = transactionalId;
  }

  /** Returns a producer whose open transaction has one record in the topic "a". */
  static async open(broker: TestBroker, { id = "t", value = "x" } = {}) {
    const producer = new TransactionalProducer(broker, id);
    assert.equal(await producer.init(), 0);
    assert.deepEqual(await producer.add("a"), [0]);
    assert.equal(await producer.produce("a", value), 0);
    return producer;
  }

  /** Sends a request with the producer's identity. Returns undefined if the connection closes. */
  async request(api, fields, version?: number) {
    const { connection } = this;
    let response;
    connection.request(api, { ...this.identity, ...fields }, version).then((
      value,
    ) => response = value);
    await this.#broker.world.time.until(
      () => response !== undefined || connection.isClosed,
      60_000,
    );
    return response;
  }

  /** Requests a new epoch. The default timeout is 10 seconds. */
  async init(transactionTimeoutMs = 10_000): Promise<number> {
    const { errorCode, producerId, producerEpoch } = await this.request(
      INIT_PRODUCER_ID,
      { transactionTimeoutMs },
    );
    if (errorCode !== 0) return errorCode;
    Object.assign(this.identity, { producerId, producerEpoch });
    this.#sequences.clear();
    return errorCode;
  }

  /** Adds topics to the transaction, and returns the status of each. */
  async add(...names: string[]): Promise<Status[]> {
    const topics = names.map((name) => ({ name, partitions: [0] }));
    return toStatuses(await this.request(ADD_PARTITIONS_TO_TXN, { topics }));
  }

  /** Returns a batch with the next sequence number of a topic. */
  nextBatch(name: string, value: string): Uint8Array {
    const { producerId: id, producerEpoch: epoch } = this.identity;
    const sequence = this.#sequences.get(name) ?? 0;
    this.#sequences.set(name, sequence + 1);
    return batchOf([value], {
      id,
      epoch,
      sequence,
      attributes: TRANSACTIONAL_BIT,
    });
  }

  /** Appends a value or a batch. */
  async produce(name: string, value: string | Uint8Array): Promise<Status> {
    const records = typeof value === "string"
      ? this.nextBatch(name, value)
      : value;
    const topics = [{ name, partitions: [{ records }] }];
    return toStatuses(await this.request(PRODUCE, { acks: -1, topics }))[0];
  }

  /** Adds the group "g" to the transaction. */
  async addGroup(): Promise<Status> {
    const response = await this.request(ADD_OFFSETS_TO_TXN, { groupId: "g" });
    return response?.errorCode ?? "closed";
  }

  /** Adds an offset of the group "g" in the topic "b". */
  async commitOffset(committedOffset: number, member = {}): Promise<Status> {
    const topics = [{ name: "b", partitions: [{ committedOffset }] }];
    const fields = { groupId: "g", topics, ...member };
    return toStatuses(await this.request(TXN_OFFSET_COMMIT, fields))[0];
  }

  /** Asserts that every API and version returns the code that Apache Kafka gives a fenced producer. */
  async assertFenced(): Promise<void> {
    const listCodes = async (api, versions: number[], fields) => {
      const codes: Status[] = [];
      for (const version of versions) {
        const response = await this.request(api, fields, version);
        codes.push(response?.errorCode ?? toStatuses(response)[0]);
      }
      return codes;
    };
    const topics = [{ name: "a", partitions: [0] }];
    for (
      const [api, fields] of [
        [ADD_PARTITIONS_TO_TXN, { topics }],
        [ADD_OFFSETS_TO_TXN, { groupId: "g" }],
        [END_TXN, { committed: true }],
        [END_TXN, { committed: false }],
      ]
    ) {
      assert.deepEqual(await listCodes(api, [0, 1, 2, 3], fields), [
        47,
        47,
        90,
        90,
      ], api.name);
    }
    assert.equal(await this.produce("a", "fenced"), 47);
    assert.equal(await this.commitOffset(1), 47);
    const init = { transactionTimeoutMs: 10_000 };
    assert.deepEqual(await listCodes(INIT_PRODUCER_ID, [3, 4], init), [47, 90]);
  }

  /** Ends the transaction. */
  async end(outcome: "commit" | "abort"): Promise<Status> {
    const response = await this.request(END_TXN, {
      committed: outcome === "commit",
    });
    return response?.errorCode ?? "closed";
  }
}

function toStatuses(response): Status[] {
  return response?.topics.map(({ partitions }) => partitions[0].errorCode) ??
    ["closed"];
}
