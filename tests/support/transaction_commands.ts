/** Runs Kafka transactions directly on a replica, without the coordinator. */
import assert from "node:assert/strict";
import {
  decodeTransactionResult,
  encodeTransactionCommand,
  type TransactionCommand,
} from "../../core/cluster/transactions/commands.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../core/ids.ts";
import { encodeRecords } from "../../core/log/record/record.ts";
import type { Replica } from "../../core/replica/replica.ts";

const utf8 = new TextEncoder();

/** A transactional producer. It initializes its ID with its first batch. */
export class DirectProducer {
  readonly #replica: Replica;
  readonly #identity: { id: string; producerId: bigint; epoch: number };
  readonly #sequences = new Map<LogId, number>();

  constructor(replica: Replica, producerId = 1n) {
    this.#replica = replica;
    this.#identity = { id: `producer-${producerId}`, producerId, epoch: 0 };
  }

  /** Appends values, all with the key "k", and opens a transaction if none is open. */
  async send(values: readonly string[], logId = DEFAULT_LOG_ID): Promise<void> {
    const { id, producerId } = this.#identity;
    if (this.#sequences.size === 0) {
      await this.execute({
        kind: "init",
        id,
        owner: "",
        timeoutMs: 3_600_000,
        newProducerId: producerId,
      });
    }
    await this.execute({ kind: "add", ...this.#identity, logIds: [logId] });
    const sequence = (this.#sequences.get(logId) ?? 0) + 1;
    this.#sequences.set(logId, sequence);
    const key = utf8.encode("k");
    await this.#replica.log(logId).propose({
      records: encodeRecords(
        values.map((value) => ({ key, value: utf8.encode(value) })),
      ),
      count: values.length,
      producer: { id: producerId, epoch: 0, sequence },
    });
  }

  /** Ends the open transaction. */
  end(outcome: "committed" | "aborted"): Promise<void> {
    return this.execute({ kind: "end", ...this.#identity, outcome });
  }

  /** Appends values and ends the transaction. */
  async run(
    outcome: "committed" | "aborted",
    values: readonly string[],
    logId = DEFAULT_LOG_ID,
  ): Promise<void> {
    await this.send(values, logId);
    await this.end(outcome);
  }

  /** Executes a command, which must succeed. */
  async execute(command: TransactionCommand): Promise<void> {
    const result = await this.#replica.execute(
      encodeTransactionCommand(command),
    );
    assert(result.ok);
    assert.equal(decodeTransactionResult(result.response).status, "done");
  }
}
