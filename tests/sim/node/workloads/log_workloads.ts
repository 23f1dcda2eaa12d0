/**
 * Workloads of the production client on the default log: a pipelined producer, single
 * produce requests, a consumer that follows the log, and consistent reads of
 * the log's tail. All results go to the history checker.
 */
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import type { Producer } from "../../../../net/client/producer.ts";
import type { ConsumeBatch } from "../../../../net/rpc/log_messages.ts";
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";

const PRODUCE_PAUSE_MAX_MS = 1_200;
const SINGLE_PAUSE_MAX_MS = 4_000;
const READ_PAUSE_MAX_MS = 4_000;
const RETRY_MS = 100;
const READ_LAST_COUNT = 5;
const BATCHES_MAX = 2;

const utf8 = new TextEncoder();
const text = new TextDecoder();

/**
 * A workload that sends pipelined requests, and replaces its producer after
 * each failure.
 */
export class ProducerWorkload {
  readonly #machine: ClientMachine;
  #count = 0;
  #producer: Producer | undefined;
  /** The requests in flight, with their start times. */
  readonly #inFlight = new Set<{ readonly sinceMs: number }>();

  constructor(machine: ClientMachine) {
    this.#machine = machine;
  }

  /** Whether no request is in flight. */
  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  /** Sends requests until the safety phase ends. */
  async run(): Promise<void> {
    const machine = this.#machine;
    while (machine.world.isSafetyPhase) {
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
    const floor = world.history.acknowledgedEnd;
    this.#inFlight.add(request);
    producer.send(encodeBatch(values)).then((accepted) => {
      this.#inFlight.delete(request);
      machine.addTrace(`got ${values[0]} acknowledged at ${accepted.offset}`);
      world.countEvent("client_acknowledged");
      world.history.recordAcknowledgement(values, accepted, floor);
    }, (error) => {
      this.#inFlight.delete(request);
      if (this.#producer === producer) {
        this.#producer = undefined;
        producer.close().catch(() =>
          world.countEvent("client_producer_failed")
        );
      }
      machine.checkFailure("produce", request.sinceMs, error);
    }).catch((error) => world.reportViolation(error));
  }
}

/**
 * Sends one request at a time, without retrying, until the safety phase ends.
 */
export async function produceOneAtATime(machine: ClientMachine): Promise<void> {
  const { world, client } = machine;
  for (let n = 1; world.isSafetyPhase; n++) {
    const values = [`${machine.name}-single-${n}`];
    const sinceMs = machine.nowMs;
    const floor = world.history.acknowledgedEnd;
    try {
      const accepted = await client.produce(encodeBatch(values));
      world.history.recordAcknowledgement(values, accepted, floor);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // If the outcome is unknown, the record may have been appended, and the
      // client must not retry.
      if (outcomeOf(error) === "not_done") {
        for (const value of values) world.history.recordRejection(value);
        machine.checkFailure("produce_single", sinceMs, error);
      } else world.countEvent("client_outcome_unknown");
    }
    await machine.pause(SINGLE_PAUSE_MAX_MS);
  }
}

/**
 * A workload that follows the log from its start and checks that offsets are
 * consecutive.
 */
export class ConsumerWorkload {
  readonly #machine: ClientMachine;
  readonly #abort = new AbortController();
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
    this.#abort.abort();
  }

  /** Consumes until `stop` is called, restarting after each error. */
  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#abort.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#follow();
        if (!this.#abort.signal.aborted) {
          fail("Consumer: the stream ended unexpectedly");
        }
      } catch (error) {
        if (machine.isTrimmed(error)) this.#restartAfterTrim(error);
        else machine.checkFailure("consume", sinceMs, error);
      }
      await machine.pause(RETRY_MS);
    }
  }

  async #follow(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const position = this.#next === undefined
      ? { start: "earliest" as const }
      : { start: "offset" as const, offset: this.#next };
    const batches = client.consume({
      ...position,
      follow: true,
      consistency: random.pick(["local", "local", "linearizable"]),
      batchBytesMax: 300,
      signal: this.#abort.signal,
    });
    for await (const batch of batches) {
      this.#checkNext(batch);
      world.countEvent("client_consumed");
      for (const record of decodeBatch(batch)) {
        world.history.recordRead(record, name);
      }
      this.#next = batch.baseOffset + batch.count;
    }
  }

  #checkNext({ baseOffset }: ConsumeBatch): void {
    if (this.#next === undefined) {
      return this.#machine.checkStartOffset(baseOffset);
    }
    if (baseOffset === this.#next) return;
    fail(
      `Consumer: ${this.#machine.name} received offset ${baseOffset}, expected ${this.#next}`,
    );
  }

  /**
   * Restarts at the earliest record after a trim has overtaken the consumer.
   */
  #restartAfterTrim(
    error: Error & { details: Readonly<Record<string, unknown>> },
  ) {
    const lowest = Number(error.details["lowest_offset"]);
    if (this.#next !== undefined && lowest <= this.#next) {
      fail(
        `Consumer: the next offset of ${this.#machine.name} was not trimmed: ${error.message}`,
      );
    }
    this.#machine.world.countEvent("client_trimmed");
    this.#next = undefined;
  }
}

/** Calls `readOnce` at random intervals until the safety phase ends. */
export async function readRepeatedly(machine: ClientMachine): Promise<void> {
  while (machine.world.isSafetyPhase) {
    await machine.pause(READ_PAUSE_MAX_MS);
    // The client is closed soon after the safety phase.
    if (machine.world.isSafetyPhase) await readOnce(machine);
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
  const floor = world.history.knownEnd;
  let end: number | undefined;
  try {
    const batches = client.consume({
      start: "tail",
      offset: READ_LAST_COUNT,
      // The default must be linearizable.
      ...(consistency === "leader" && { consistency }),
    });
    for await (const batch of batches) {
      for (const record of decodeBatch(batch)) {
        world.history.recordRead(record, name);
      }
      end = batch.baseOffset + batch.count;
    }
  } catch (error) {
    if (machine.isTrimmed(error)) return;
    return machine.checkFailure(`read_${consistency}`, sinceMs, error);
  }
  world.countEvent(`client_read_${consistency}`);
  // An empty result is right only if the known records may have been trimmed.
  if (end === undefined) return machine.checkStartOffset(floor);
  if (end < floor) {
    fail(
      `Stale read: ${name} read up to offset ${end}, expected at least ${floor}`,
    );
  }
}

/** Encodes values as a batch of records. */
export function encodeBatch(values: readonly string[]) {
  const records = encodeRecords(
    values.map((value) => ({ value: utf8.encode(value) })),
  );
  return { records, count: values.length };
}

/** Returns the offset and text value of each record in a batch. */
export function decodeBatch({ records, baseOffset }: ConsumeBatch) {
  return decodeRecords(records).map(({ value }, n) => ({
    offset: baseOffset + n,
    value: text.decode(value),
  }));
}

/**
 * A workload that repeatedly consumes from the end of the log. The first record
 * must have the offset that `onStart` reported, regardless of faults and
 * reconnects in between.
 */
export class TailWorkload {
  readonly #machine: ClientMachine;
  readonly #abort = new AbortController();

  constructor(machine: ClientMachine) {
    this.#machine = machine;
  }

  stop(): void {
    this.#abort.abort();
  }

  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#abort.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#tail();
      } catch (error) {
        // The next record was trimmed before it was read.
        if (machine.isTrimmed(error)) {
          machine.world.countEvent("tail_trimmed");
        } else machine.checkFailure("tail", sinceMs, error);
      }
      await machine.pause(RETRY_MS);
    }
  }

  async #tail(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const floor = world.history.knownEnd;
    const consistency = random.pick(["local", "linearizable"] as const);
    let next: number | undefined;
    const batches = client.consume({
      start: "latest",
      follow: true,
      consistency,
      signal: this.#abort.signal,
      onStart: (offset) => {
        next = offset;
        if (consistency !== "linearizable" || offset >= floor) return;
        world.reportViolation(
          new Error(
            `Tail: ${name} starts at offset ${offset}, expected at least ${floor}`,
          ),
        );
      },
    });
    let remaining = random.between({ from: 1, to: BATCHES_MAX });
    for await (const batch of batches) {
      if (batch.baseOffset !== next) {
        fail(
          `Tail: ${name} received offset ${batch.baseOffset}, expected ${next}`,
        );
      }
      next = batch.baseOffset + batch.count;
      for (const record of decodeBatch(batch)) {
        world.history.recordRead(record, name);
      }
      world.countEvent("client_tailed");
      remaining -= 1;
      if (remaining === 0) return;
    }
  }
}
