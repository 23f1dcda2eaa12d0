/**
 * Generates the workload of a campaign with the production client. Every
 * response goes straight to the history checker that the simulators use. The
 * first violation is recorded and ends the campaign.
 */
import { isProglogError, outcomeOf } from "../../core/errors.ts";
import { RecordCursor } from "../../core/log/record/record_walk.ts";
import { createClient } from "../../net/client/connect.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import {
  type EncodedRecords,
  RecordBuilder,
} from "../../net/client/records.ts";
import type { ConsumeBatch } from "../../net/rpc/log_messages.ts";
import { HistoryChecker } from "../sim/world/history_checker.ts";
import type { Stage } from "./stage.ts";

const TIMEOUT_MS = 4_000;
const PAUSE_DEFAULT_MS = 5;
const READ_PAUSE_MS = 100;
const utf8 = new TextEncoder();
const text = new TextDecoder();

/** Concurrent producers and consumers, and the checker of what they observe. */
export class Clients {
  readonly history = new HistoryChecker();
  /** The time of each acknowledgement, from `performance.now()`. */
  readonly ackedMs: number[] = [];
  /** The first violation or unexpected error, if any. */
  violation: Error | undefined;
  /** The number of records by outcome, and the number of consistent reads. */
  readonly counts = { acknowledged: 0, rejected: 0, unknown: 0, read: 0 };
  readonly #stage: Stage;
  readonly #pauseMs: number;
  readonly #clients = new Set<ProglogClient>();
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>[] = [];

  constructor(stage: Stage, options: { readonly pauseMs?: number } = {}) {
    this.#stage = stage;
    this.#pauseMs = options.pauseMs ?? PAUSE_DEFAULT_MS;
  }

  /** Starts all producers and consumers. */
  start(): void {
    for (const n of [0, 1]) {
      this.#run(() => this.#produceSingly(`u${n}`));
      this.#run(() => this.#producePipelined(`p${n}`));
      this.#run(() => this.#follow(`tail ${n}`));
    }
    this.#run(() => this.#readConsistently("linearizable"));
    this.#run(() => this.#readConsistently("leader"));
  }

  /**
   * Stops the workload and closes its connections. It is safe to call more than
   * once.
   */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#running);
    await Promise.all([...this.#clients].map((client) => client.close()));
  }

  /**
   * Returns the longest interval without an acknowledgement between `fromMs`
   * and `toMs`.
   */
  longestGapMs(fromMs: number, toMs: number): number {
    const times = this.ackedMs.filter((atMs) => atMs > fromMs && atMs < toMs);
    const all = [fromMs, ...times, toMs];
    return Math.max(...all.slice(1).map((atMs, n) => atMs - (all[n] ?? 0)));
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  #run(work: () => Promise<void>): void {
    this.#running.push(
      work().catch((error) => {
        this.violation ??= error instanceof Error
          ? error
          : new Error(`${error}`);
      }),
    );
  }

  /**
   * Produces one record at a time without a producer ID, so each is
   * acknowledged, rejected, or of unknown outcome.
   */
  async #produceSingly(name: string): Promise<void> {
    let client = this.#connect();
    for (let n = 0; !this.#isStopped; n++) {
      const value = `${name}-${n}`;
      const floor = this.history.acknowledgedEnd;
      try {
        const accepted = await client.produce(oneRecord(value));
        this.#recordAck([value], accepted, floor);
      } catch (error) {
        this.#recordFailure([value], error);
        client = await this.#reconnect(client);
      }
      await pause(this.#pauseMs);
    }
  }

  /**
   * Produces pipelined batches with a producer ID. The client retries them, and
   * each must be appended only once.
   */
  async #producePipelined(name: string): Promise<void> {
    let client = this.#connect();
    let producer = client.producer();
    let waiting: Promise<void>[] = [];
    let hasFailed = false;
    for (let n = 0; !this.#isStopped; n++) {
      const values = [`${name}-${n}a`, `${name}-${n}b`];
      const floor = this.history.acknowledgedEnd;
      const sending = producer.send(records(values)).then(
        (accepted) => this.#recordAck(values, accepted, floor),
        (error) => {
          hasFailed = true;
          this.#recordFailure(values, error);
        },
      );
      waiting.push(sending);
      if (waiting.length >= 32) await Promise.all(waiting.splice(0));
      if (hasFailed) {
        await Promise.all(waiting);
        waiting = [];
        client = await this.#reconnect(client);
        producer = client.producer();
        hasFailed = false;
      }
      await pause(this.#pauseMs);
    }
    await Promise.all(waiting);
  }

  /**
   * Follows the log from the beginning, expecting every record once and in
   * order.
   */
  async #follow(name: string): Promise<void> {
    let client = this.#connect();
    let next = 0;
    const { signal } = this.#stopping;
    while (!this.#isStopped) {
      try {
        const range = { start: "offset", offset: next, follow: true } as const;
        for await (const batch of client.consume({ ...range, signal })) {
          next = this.#checkBatch(batch, next, name);
        }
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
      if (!this.#isStopped) client = await this.#reconnect(client);
    }
  }

  /**
   * Repeatedly checks that a consistent read sees every record acknowledged
   * before it began.
   */
  async #readConsistently(
    consistency: "leader" | "linearizable",
  ): Promise<void> {
    let client = this.#connect();
    while (!this.#isStopped) {
      const floor = this.history.acknowledgedEnd;
      try {
        const range = { start: "tail", offset: 1, consistency } as const;
        for await (const batch of client.consume(range)) {
          this.counts.read += 1;
          if (batch.nextOffset < floor) {
            throw new Error(
              `Stale ${consistency} read: it ends at ${batch.nextOffset}, ${floor} was acknowledged before`,
            );
          }
        }
      } catch (error) {
        if (!isTransient(error)) throw error;
        client = await this.#reconnect(client);
      }
      await pause(READ_PAUSE_MS);
    }
  }

  #checkBatch(batch: ConsumeBatch, next: number, reader: string): number {
    if (batch.baseOffset !== next) {
      throw new Error(
        `${reader} got offset ${batch.baseOffset}, expected ${next}`,
      );
    }
    let offset = next;
    for (const value of decodeValues(batch)) {
      this.history.recordRead({ offset, value }, reader);
      offset += 1;
    }
    return offset;
  }

  #recordAck(
    values: readonly string[],
    accepted: { offset: number; count: number },
    floor: number,
  ): void {
    this.ackedMs.push(performance.now());
    this.counts.acknowledged += values.length;
    this.history.recordAcknowledgement(values, accepted, floor);
  }

  #recordFailure(values: readonly string[], error: unknown): void {
    if (!isProglogError(error)) throw error;
    const isRejected = outcomeOf(error) === "not_done";
    this.counts[isRejected ? "rejected" : "unknown"] += values.length;
    if (isRejected) {
      for (const value of values) this.history.recordRejection(value);
    }
  }

  #connect(): ProglogClient {
    const { cluster, workspace, names } = this.#stage;
    const path = (file: string) => workspace.path(`config/${file}.pem`);
    const client = createClient({
      addrs: names.map((name) => {
        const { host } = cluster.location(name);
        return `${host}:${cluster.agent(name).rpcPort}`;
      }),
      tls: {
        certFile: path("root-client"),
        keyFile: path("root-client-key"),
        caFile: path("ca"),
      },
      timeoutMs: TIMEOUT_MS,
    });
    this.#clients.add(client);
    return client;
  }

  /** Replaces a client with one that has the nodes' current addresses. */
  async #reconnect(client: ProglogClient): Promise<ProglogClient> {
    this.#clients.delete(client);
    await client.close();
    await pause(this.#pauseMs);
    return this.#connect();
  }
}

/**
 * Reports whether a read may be retried. A campaign never trims or corrupts a
 * log, so errors about missing records are violations.
 */
function isTransient(error: unknown): boolean {
  return isProglogError(error) && error.code !== "offset_out_of_range" &&
    error.code !== "corrupt" && error.code !== "not_found";
}

/** Returns the values of a batch as strings. */
export function decodeValues({ records }: ConsumeBatch): string[] {
  const values: string[] = [];
  const cursor = new RecordCursor(records);
  while (cursor.next()) {
    const { bytes, valueStart, valueEnd } = cursor;
    values.push(text.decode(bytes.subarray(valueStart, valueEnd)));
  }
  return values;
}

function oneRecord(value: string): EncodedRecords {
  return records([value]);
}

function records(values: readonly string[]): EncodedRecords {
  const builder = new RecordBuilder();
  for (const value of values) builder.add({ value: utf8.encode(value) });
  return builder.take();
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
