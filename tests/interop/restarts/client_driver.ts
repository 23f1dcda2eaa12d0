/**
 * Drives the program of one client library, and records what it reports.
 *
 * For each input line "ID NUMBER", the program's producer with that transactional ID
 * commits a record and a group offset, and prints "committed" or "failed REASON". A
 * group consumer prints "read NUMBER" for each record, and "error REASON" if it fails.
 *
 * The line "MODE INTERVAL" starts a producer that is "plain" or "idempotent". It sends
 * consecutive numbers to the topic LIBRARY-MODE, one every INTERVAL milliseconds. It
 * prints "MODE NUMBER" for each acknowledgement, and "MODE NUMBER REASON" for a failure.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../e2e/support/process.ts";
import { LineProcess } from "../kafka/load.ts";
import type { Library } from "./libraries.ts";

/** The wait that counts as a hang. A stalled librdkafka waits for ten minutes. */
const HANG_TIMEOUT_MS = 120_000;

/** The producers without transactions. One of them is the default of each library. */
export const MODES = ["plain", "idempotent"] as const;

/** The observations of a client during an event. */
export interface Observation {
  /** The longest time from the start of a transaction to the next commit. */
  producerPauseMs: number;
  /** The longest time from the start of a transaction to the delivery of its record. */
  consumerPauseMs: number;
  /** The longest time from the commit of a record to its delivery. */
  recordAgeMs: number;
  readonly errors: string[];
}

/** The driver of one program. Disposing of it kills the program. */
export class ClientDriver implements AsyncDisposable {
  readonly library: Library;
  readonly #process: LineProcess;
  /** The start time of each transaction, by number. Undefined if it failed. */
  readonly #startTimesMs: (number | undefined)[] = [];
  /** The time at which each successful transaction was reported, by number. */
  readonly #commitTimesMs = new Map<number, number>();
  readonly #readNumbers = new Set<number>();
  /** The acknowledged numbers of each mode that has been started. */
  readonly #acknowledged = new Map<string, number[]>();
  #repeatCount = 0;
  #observation = createObservation();
  #response = Promise.withResolvers<boolean>();
  /** The time of the first attempt of the current transaction. */
  #startMs = 0;
  #isRunning = false;
  #hasTransaction = false;
  #failure: unknown;

  constructor(library: Library, commandLine: readonly string[]) {
    this.library = library;
    this.#process = new LineProcess(
      library.name,
      commandLine,
      (words) => this.#receive(words),
    );
  }

  /** The number of times that the consumer has received a record again. */
  get repeatCount(): number {
    return this.#repeatCount;
  }

  /** Makes a producer commit transactions, `intervalMs` apart, until `stop`. */
  start(producer: string, intervalMs: number): void {
    this.#isRunning = this.#hasTransaction = true;
    this.#run(producer, intervalMs).catch((error) => this.#failure = error);
  }

  /** Starts a producer of each mode, which runs until the program ends. */
  async startModes(intervalMs: number): Promise<void> {
    for (const mode of MODES) {
      this.#acknowledged.set(mode, []);
      await this.#process.send(`${mode} ${intervalMs}`);
    }
  }

  /** Waits for the last transaction, and for the delivery of its record. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#until("commits", () => !this.#hasTransaction);
    await this.#untilRead(this.#startTimesMs.length - 1);
  }

  /**
   * Waits until the record of a transaction that has yet to start is delivered, and
   * then until the producer of each mode has received further acknowledgements.
   */
  async untilProgress(): Promise<void> {
    await this.#untilRead(this.#startTimesMs.length + 1);
    for (const [mode, numbers] of this.#acknowledged) {
      const countMin = numbers.length + 2;
      await this.#until(
        `sends ${mode} records`,
        () => numbers.length >= countMin,
      );
    }
  }

  /**
   * Checks that the topic of each mode holds every acknowledged number, and that of the
   * idempotent producer holds its numbers once and in order.
   */
  async verifyModes(read: (topic: string) => Promise<number[]>): Promise<void> {
    for (const [mode, numbers] of this.#acknowledged) {
      const topic = `${this.library.name}-${mode}`;
      const acknowledged = new Set(numbers);
      const stored = await read(topic);
      const lost = acknowledged.difference(new Set(stored));
      assert.deepEqual([...lost], [], `${topic} has lost records`);
      if (mode === "plain") continue;
      const misplaced = stored.filter((number, n) => number <= stored[n - 1]);
      assert.deepEqual(misplaced, [], `${topic} repeats or reorders records`);
    }
  }

  /** Returns what has happened since the previous call. */
  takeObservation(): Observation {
    const observation = this.#observation;
    this.#observation = createObservation();
    return observation;
  }

  /**
   * Checks that the topic holds each committed number once and in order, and that
   * the consumer read exactly those. A failed transaction may have either outcome.
   */
  verify(stored: readonly number[]): void {
    const expected = [...this.#startTimesMs.keys()].filter((number) =>
      this.#startTimesMs[number] !== undefined || stored.includes(number)
    );
    assert.deepEqual(stored, expected);
    assert.deepEqual([...this.#readNumbers], expected);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false;
    return this.#process.kill();
  }

  async #run(producer: string, intervalMs: number): Promise<void> {
    const id = `${this.library.name}-${producer}`;
    while (this.#isRunning) {
      this.#startMs = performance.now();
      do {
        this.#response = Promise.withResolvers();
        await this.#process.send(`${id} ${this.#startTimesMs.length}`);
      } while (!await this.#response.promise);
      this.#recordPause("producerPauseMs", this.#startMs);
      await sleep(intervalMs);
    }
    this.#hasTransaction = false;
  }

  #receive(words: readonly string[]): void {
    const [kind, number] = [words[0], Number(words[1])];
    if (kind === "read") {
      if (this.#readNumbers.has(number)) return void this.#repeatCount++;
      this.#readNumbers.add(number);
      // A record can arrive before the report of its commit.
      const commitMs = this.#commitTimesMs.get(number);
      if (commitMs !== undefined) this.#recordPause("recordAgeMs", commitMs);
      const startMs = this.#startTimesMs[number] ?? this.#startMs;
      return this.#recordPause("consumerPauseMs", startMs);
    }
    if (this.#acknowledged.has(kind) && words.length === 2) {
      return void this.#acknowledged.get(kind)!.push(number);
    }
    const isCommitted = kind === "committed";
    if (!isCommitted) this.#observation.errors.push(words.join(" "));
    if (!isCommitted && kind !== "failed") return;
    if (isCommitted) {
      this.#commitTimesMs.set(this.#startTimesMs.length, performance.now());
    }
    this.#startTimesMs.push(isCommitted ? this.#startMs : undefined);
    this.#response.resolve(isCommitted);
  }

  #recordPause(key: Exclude<keyof Observation, "errors">, startMs: number) {
    const pauseMs = Math.round(performance.now() - startMs);
    this.#observation[key] = Math.max(this.#observation[key], pauseMs);
  }

  #untilRead(numberMin: number): Promise<void> {
    return this.#until(
      `commits and reads record ${numberMin}`,
      () => this.#readNumbers.values().some((number) => number >= numberMin),
    );
  }

  #until(what: string, condition: () => boolean): Promise<void> {
    return until(`${this.library.name} ${what}`, () => {
      this.#process.assertHealthy();
      assert.ifError(this.#failure);
      return condition();
    }, HANG_TIMEOUT_MS);
  }
}

function createObservation(): Observation {
  return { producerPauseMs: 0, consumerPauseMs: 0, recordAgeMs: 0, errors: [] };
}
