/**
 * Workloads that use the production client: a pipelined producer, single
 * produce requests, a consumer that follows the log, and consistent reads of
 * the log's tail. All results go to the history checker.
 */
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import type { Producer } from "../../../net/client/producer.ts";
import type { ConsumeBatch } from "../../../net/rpc/log_messages.ts";
import { fail } from "../world/fail.ts";
import type { ClientMachine } from "./client_machine.ts";

const PRODUCE_PAUSE_MAX_MS = 1_200;
const SINGLE_PAUSE_MAX_MS = 4_000;
const READ_PAUSE_MAX_MS = 4_000;
const AGAIN_MS = 100;
const READ_LAST_COUNT = 5;

const utf8 = new TextEncoder();
const text = new TextDecoder();

/**
 * A workload that sends pipelined requests, and replaces its producer after
 * each failure.
 */
export class ProducingProgram {
  readonly #machine: ClientMachine;
  #count = 0;
  #producer: Producer | undefined;
  /** The requests in flight, with their start times. */
  readonly #open = new Set<{ readonly sinceMs: number }>();

  constructor(machine: ClientMachine) {
    this.#machine = machine;
  }

  /** Whether no request is in flight. */
  get isQuiet(): boolean {
    return this.#open.size === 0;
  }

  /** Sends requests until the safety phase ends. */
  async run(): Promise<void> {
    const machine = this.#machine;
    while (machine.world.isStormy) {
      this.send();
      await machine.pause(PRODUCE_PAUSE_MAX_MS);
    }
  }

  /** Sends one request without waiting for its response. */
  send(): void {
    const machine = this.#machine;
    const { world, random, nowMs } = machine;
    this.#producer ??= machine.client.producer();
    const producer = this.#producer;
    const values = Array.from(
      { length: random.between({ from: 1, to: 3 }) },
      () => `${machine.name}-${++this.#count}`,
    );
    const request = { sinceMs: nowMs };
    const floor = world.truth.acknowledgedEnd;
    this.#open.add(request);
    producer.send(batchOf(values)).then((accepted) => {
      this.#open.delete(request);
      machine.note(`got ${values[0]} acknowledged at ${accepted.offset}`);
      world.saw("client_acknowledged");
      world.truth.acknowledgedAll(values, accepted, floor);
    }, (error) => {
      this.#open.delete(request);
      if (this.#producer === producer) {
        this.#producer = undefined;
        producer.close().catch(() => world.saw("client_producer_failed"));
      }
      machine.failed("produce", request.sinceMs, error);
    }).catch((error) => world.broke(error));
  }
}

/**
 * Sends one request at a time, without retrying, until the safety phase ends.
 */
export async function produceSingly(machine: ClientMachine): Promise<void> {
  const { world, client } = machine;
  for (let n = 1; world.isStormy; n++) {
    const values = [`${machine.name}-single-${n}`];
    const sinceMs = machine.nowMs;
    const floor = world.truth.acknowledgedEnd;
    try {
      const accepted = await client.produce(batchOf(values));
      world.truth.acknowledgedAll(values, accepted, floor);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // If the outcome is unknown, the record may have been appended, and the
      // client must not retry.
      if (outcomeOf(error) === "not_done") {
        for (const value of values) world.truth.refused(value);
        machine.failed("produce_single", sinceMs, error);
      } else world.saw("client_outcome_unknown");
    }
    await machine.pause(SINGLE_PAUSE_MAX_MS);
  }
}

/**
 * A workload that follows the log from its start and checks that offsets are
 * consecutive.
 */
export class FollowingProgram {
  readonly #machine: ClientMachine;
  readonly #end = new AbortController();
  /**
   * The next expected offset; undefined if the consumer starts at the earliest
   * record.
   */
  #next: number | undefined;

  constructor(machine: ClientMachine) {
    this.#machine = machine;
  }

  /** The offset after the last record that was consumed. */
  get nextOffset(): number {
    return this.#next ?? 0;
  }

  /** Makes `run` return. */
  stop(): void {
    this.#end.abort();
  }

  /** Consumes until `stop` is called, restarting after each error. */
  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#end.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#follow();
        if (!this.#end.signal.aborted) {
          fail("Consumer: the stream ended unexpectedly");
        }
      } catch (error) {
        if (machine.isTrimmed(error)) this.#trimmed(error);
        else machine.failed("consume", sinceMs, error);
      }
      await machine.pause(AGAIN_MS);
    }
  }

  async #follow(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const place = this.#next === undefined
      ? { start: "earliest" as const }
      : { start: "offset" as const, offset: this.#next };
    const batches = client.consume({
      ...place,
      follow: true,
      consistency: random.pick(["local", "local", "linearizable"]),
      batchBytesMax: 300,
      signal: this.#end.signal,
    });
    for await (const batch of batches) {
      this.#checkNext(batch);
      world.saw("client_consumed");
      for (const record of recordsOf(batch)) world.truth.saw(record, name);
      this.#next = batch.baseOffset + batch.count;
    }
  }

  #checkNext({ baseOffset }: ConsumeBatch): void {
    if (this.#next === undefined) return this.#machine.sawStart(baseOffset);
    if (baseOffset === this.#next) return;
    fail(
      `Consumer: ${this.#machine.name} received offset ${baseOffset}, expected ${this.#next}`,
    );
  }

  /**
   * Restarts at the earliest record after a trim has overtaken the consumer.
   */
  #trimmed(error: Error & { details: Readonly<Record<string, unknown>> }) {
    const lowest = Number(error.details["lowest_offset"]);
    if (this.#next !== undefined && lowest <= this.#next) {
      fail(
        `Consumer: the next offset of ${this.#machine.name} was not trimmed: ${error.message}`,
      );
    }
    this.#machine.world.saw("client_trimmed");
    this.#next = undefined;
  }
}

/** Calls `readOnce` at random intervals until the safety phase ends. */
export async function readFreshly(machine: ClientMachine): Promise<void> {
  while (machine.world.isStormy) {
    await machine.pause(READ_PAUSE_MAX_MS);
    await readOnce(machine);
  }
}

/**
 * Reads the last records with a consistent read, which must see every record
 * that was known when it began.
 */
export async function readOnce(machine: ClientMachine): Promise<void> {
  const { world, client, name, random } = machine;
  const consistency = random.pick(["leader", "linearizable"] as const);
  const sinceMs = machine.nowMs;
  const floor = world.truth.knownEnd;
  let end: number | undefined;
  try {
    const batches = client.consume({
      start: "tail",
      offset: READ_LAST_COUNT,
      consistency,
    });
    for await (const batch of batches) {
      for (const record of recordsOf(batch)) world.truth.saw(record, name);
      end = batch.baseOffset + batch.count;
    }
  } catch (error) {
    if (machine.isTrimmed(error)) return;
    return machine.failed(`read_${consistency}`, sinceMs, error);
  }
  world.saw(`client_read_${consistency}`);
  if (end !== undefined && end < floor) {
    fail(
      `Stale read: ${name} read up to offset ${end}, expected at least ${floor}`,
    );
  }
}

/** Encodes values as a batch of records. */
export function batchOf(values: readonly string[]) {
  const records = encodeRecords(
    values.map((value) => ({ value: utf8.encode(value) })),
  );
  return { records, count: values.length };
}

/** Returns the offset and text value of each record in a batch. */
export function recordsOf({ records, baseOffset }: ConsumeBatch) {
  return decodeRecords(records).map(({ value }, n) => ({
    offset: baseOffset + n,
    value: text.decode(value),
  }));
}
