/** Clients that write with key conditions and idempotency keys to a growing topic. */
import { isProglogError } from "../../../../../core/errors.ts";
import { fail } from "../../../world/fail.ts";
import type { CounterModel } from "../../model/counter_model.ts";
import type { EnqueueModel } from "../../model/enqueue_model.ts";
import type { Workload, WorkloadContext } from "../workload.ts";
import { KEY } from "./counter.ts";

/** The topic of the workload. */
export const KEYED_TOPIC = "keyed-counter";
const log = KEYED_TOPIC;
/** Maximum delay before a write. It is short, so that the writes of a step overlap. */
const JITTER_MAX_MS = 12;

const text = new TextDecoder();

/** The models that the clients share. */
export interface KeyModels {
  readonly counter: CounterModel;
  readonly jobs: EnqueueModel;
}

/** A client that races conditional and unconditional writes to one key. */
export class KeyConditionClient implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 900;
  readonly #machine: WorkloadContext["machine"];
  readonly #models: KeyModels;
  #hasTopic = false;
  #keyCount = 0;

  constructor({ machine }: WorkloadContext, models: KeyModels) {
    this.name = `the key condition client on ${machine.name}`;
    this.#machine = machine;
    this.#models = models;
  }

  async step(): Promise<boolean> {
    this.#hasTopic ||= await this.#attempt(() => this.#createTopic());
    if (!this.#hasTopic) return false;
    const other = this.#machine.random.pick([
      () => this.#increment(),
      () => this.#reset(),
      () => this.#createOwnKey(),
      () => this.#enqueue(),
    ]);
    const results = await Promise.all([
      this.#attempt(() => this.#increment()),
      this.#attempt(other),
    ]);
    return results.includes(true);
  }

  /** Runs an operation, and reports whether it succeeded. */
  async #attempt(operation: () => Promise<void>): Promise<boolean> {
    try {
      await operation();
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.addTrace(`${this.name} failed: ${error.message}`);
      if (error.code === "conflict") {
        this.#machine.world.countEvent("key_condition_failed");
      }
      return false;
    }
  }

  async #createTopic(): Promise<void> {
    const configs = { "cleanup.policy": "compact" };
    await this.#machine.client.topics.create(log, { configs }).catch(
      (error) => {
        if (!isProglogError(error, "already_exists")) throw error;
      },
    );
  }

  async #increment(): Promise<void> {
    const { client, random, world } = this.#machine;
    const current = await client.get(KEY, { log }).catch((error) => {
      if (error.details?.kind !== "unknown_key") throw error;
    });
    // The topic grows only once the key exists, so the key must stay where it is.
    if (current?.partition) {
      fail(`The key has moved to partition ${current.partition}`);
    }
    await this.#machine.pause(JITTER_MAX_MS);
    const value = `${Number(text.decode(current?.value)) + 1}`;
    const expectKeys = [{
      key: KEY,
      offset: current?.offset,
      absent: !current,
    }];
    const { offsets: [offset] } = await client.transact({
      appends: [{ topic: log, expectKeys, records: { key: KEY, value } }],
    });
    const readOffset = current?.offset ?? -1;
    this.#models.counter.recordIncrement({
      offset,
      readOffset,
      detectsCommits: true,
    });
    world.countEvent("key_condition_held");
    if (current?.partition === undefined && random.chance(0.1)) {
      await client.topics.grow(log, 3);
    }
  }

  async #reset(): Promise<void> {
    await this.#machine.pause(2 * JITTER_MAX_MS);
    const { offset } = await this.#machine.client.produce(
      { key: KEY, value: "0" },
      { log },
    );
    this.#models.counter.recordReset(offset);
  }

  /** Creates a key that nothing else writes. Even a retry must not conflict. */
  async #createOwnKey(): Promise<void> {
    const key = `${this.#machine.name}-${this.#keyCount++}`;
    await this.#machine.client.transact({
      appends: [{
        topic: log,
        expectKeys: [{ key, absent: true }],
        records: { key, value: "" },
      }],
    }).catch((error) => {
      if (isProglogError(error, "conflict")) {
        fail(`The only writer of ${key} got a conflict: ${error.message}`);
      }
      throw error;
    });
  }

  async #enqueue(): Promise<void> {
    const { client, random, world, name } = this.#machine;
    const { jobs } = this.#models;
    const id = `job-${random.pick([0, jobs.jobCount, jobs.jobCount])}`;
    // Each request has its own record key, so that compaction hides no duplicate.
    const records = { key: `${name}-${this.#keyCount++}`, value: id };
    const { offsets, duplicate } = await client.transact({
      idempotencyKey: id,
      appends: [{ log, records }],
    });
    jobs.record(id, offsets[0], duplicate);
    if (duplicate) world.countEvent("transact_duplicate");
    let isComplete = true;
    const values = await Array.fromAsync(
      client.records({
        log,
        consistency: "linearizable",
        onWithheld: () => isComplete = false,
      }),
      ({ value }) => text.decode(value),
    );
    if (isComplete) {
      jobs.checkLog(values.filter((value) => value.startsWith("job-")), id);
    }
  }
}
