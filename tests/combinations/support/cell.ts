/**
 * Runs one cell of the combination table: one activity on its own log during
 * one event.
 */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Cluster } from "./cluster.ts";
import { readValues } from "./log_tail.ts";
import { Model } from "./model.ts";
import { type Activity, CURSOR, type Driver, type Outcome } from "./types.ts";
import { waitFor } from "./wait.ts";

/** One execution of an activity. `result` is set when it has ended. */
interface Run {
  readonly stop: AbortController;
  result?: { readonly error?: unknown };
}

/** Drives an activity and checks what it delivers against the model. */
export class Cell {
  readonly activity: Activity;
  readonly model: Model;
  /** The name of the log when the cell starts. */
  readonly log: string;
  /** The first failed check. Later steps of the cell are skipped. */
  failure: unknown;
  /** Whether `send` gives each record a key of its own, as a compacted log requires. */
  sendsKeys = false;
  readonly #cluster: Cluster;
  readonly #delivered: string[] = [];
  readonly #warnings: string[] = [];
  /**
   * The records of the log that has replaced the original under the same name.
   */
  #replacement: readonly string[] | undefined;
  #driver!: Driver;
  #run: Run | undefined;

  constructor(cluster: Cluster, name: string, activity: Activity) {
    this.#cluster = cluster;
    this.activity = activity;
    this.model = new Model(activity);
    this.log = activity.topic === undefined
      ? `cells/${name.replaceAll("_", "-")}`
      : `${activity.topic}/1`;
  }

  /** Runs a step unless an earlier one has failed, and records its failure. */
  async step(work: (cell: Cell) => Promise<unknown>): Promise<void> {
    if (this.failure !== undefined) return;
    try {
      await work(this);
    } catch (error) {
      this.failure = error;
    }
  }

  /** Starts the activity, and waits until it has processed its first input. */
  async begin(event: string): Promise<void> {
    const cluster = this.#cluster;
    this.#driver = await this.activity.setUp({
      log: this.log,
      addrs: cluster.addrs,
      kafkaPorts: cluster.kafkaPorts,
      event,
      directory: await Deno.makeTempDir({ dir: cluster.directory }),
      admin: () => cluster.admin,
      deliver: (value) => void this.#delivered.push(value),
      warn: (text) => void this.#warnings.push(text),
    });
    this.start();
    await this.send("before", 2);
    await this.waitForDelivery();
    await this.send("before", 2);
    await this.waitForDelivery();
    if (this.activity.usesCursor) await this.#waitForCommit();
    this.model.caughtUp();
  }

  /** Starts or restarts the activity. */
  start(): void {
    const run: Run = { stop: new AbortController() };
    this.#run = run;
    this.#driver.run(run.stop.signal).then(
      () => run.result = {},
      (error) => run.result = { error },
    );
  }

  /** Stops the activity, which must end without an error. */
  async stop(): Promise<void> {
    const run = this.#run!;
    run.stop.abort();
    await waitFor(() => "the activity to stop", () => run.result !== undefined);
    this.#run = undefined;
    assert.ifError(run.result!.error);
  }

  /** Sends `count` new values to the activity as input. */
  async send(label: string, count: number): Promise<void> {
    const values = this.model.next(label, count);
    if (this.#driver.send !== undefined) return await this.#driver.send(values);
    const producer = this.#cluster.admin.producer({ log: this.log });
    await Promise.all([
      ...values.map((value) =>
        producer.send(value, this.sendsKeys ? { key: value } : {})
      ),
      producer.close(),
    ]);
  }

  /**
   * Waits until the agent has seen the connection of a worker end. It would otherwise
   * assign a job to that connection, and later jobs could overtake it.
   */
  async waitForDisconnection(): Promise<void> {
    await waitFor(
      () => "the agent to notice the disconnection",
      async () => !await this.#driver.hasWorker?.(),
    );
  }

  /** Records that the log was replaced by another that contains `values`. */
  replacedBy(values: readonly string[]): void {
    this.#replacement = values;
  }

  /** Checks the outcome. With `restarts`, the activity must continue afterwards. */
  async check(outcome: Outcome, { restarts = false }): Promise<void> {
    if (outcome.kind === "ends") {
      await this.#checkEnds(outcome.error);
      if (!restarts) return;
    }
    if (restarts && this.#run === undefined) this.start();
    await this.#checkContinues();
    if (outcome.kind === "continues" && outcome.warning !== undefined) {
      assert.match(this.#warnings.join("\n"), outcome.warning);
    }
  }

  /** Stops the activity if it is still running, and releases its resources. */
  async close(): Promise<void> {
    const run = this.#run;
    if (run !== undefined) {
      run.stop.abort();
      await waitFor(() => "the activity to stop", () => "result" in run);
    }
    await this.#driver?.close?.();
  }

  async #checkContinues(): Promise<void> {
    // The second round reveals duplicates that follow the first.
    for (let round = 0; round < 2; round++) {
      await this.send("after", 2);
      await this.waitForDelivery();
    }
    await this.stop();
    await this.#driver.poll?.();
    assert.deepEqual(this.#delivered, this.model.expected);
  }

  async #checkEnds(expected: RegExp): Promise<void> {
    const run = this.#run!;
    // A reader must end without further input. A writer finds out when it writes.
    if (this.activity.role === "writer") await this.send("after", 2);
    await waitFor(() => `the activity to end; ${this.#summary}`, async () => {
      await this.#checkPrefix();
      return run.result !== undefined;
    });
    this.#run = undefined;
    const { error } = run.result!;
    assert.ok(error instanceof Error, "The activity ended without an error");
    assert.match(error.message, expected);
    await this.#checkPrefix();
    if (this.#replacement === undefined) return;
    assert.deepEqual(
      await readValues(this.#cluster.admin, { log: this.log }),
      this.#replacement,
      "The activity wrote to another log with the same name",
    );
  }

  /** Waits until the activity has delivered all expected values. */
  async waitForDelivery(): Promise<void> {
    await waitFor(() => `delivery; ${this.#summary}`, async () => {
      const result = this.#run?.result;
      if (result !== undefined) {
        throw new Error(`The activity ended: ${result.error}`, {
          cause: result.error,
        });
      }
      await this.#checkPrefix();
      return this.#delivered.length === this.model.expected.length;
    });
  }

  /**
   * Asserts that the delivered values are a prefix of the expected ones, so
   * that a gap, a duplicate or a foreign record fails immediately.
   */
  async #checkPrefix(): Promise<void> {
    await this.#driver.poll?.();
    const prefix = this.model.expected.slice(0, this.#delivered.length);
    assert.ok(
      isDeepStrictEqual(this.#delivered, prefix),
      `Wrong delivery: ${this.#summary}`,
    );
  }

  /**
   * Waits until the cursor is committed. Before that, delivered records may be
   * delivered again.
   */
  async #waitForCommit(): Promise<void> {
    const name = { log: this.log, cursor: CURSOR };
    await waitFor(() => "the cursor to be committed", async () => {
      const { nextOffset } = await this.#cluster.admin.cursors.get(name);
      return nextOffset === this.model.sentCount;
    });
  }

  get #summary(): string {
    const { expected } = this.model;
    return `expected [${expected}], delivered [${this.#delivered}], warnings [${this.#warnings}]`;
  }
}

/** Runs a step in all cells concurrently. A failure affects only its own cell. */
export async function forEach(
  cells: readonly Cell[],
  work: (cell: Cell) => Promise<unknown>,
): Promise<void> {
  await Promise.all(cells.map((cell) => cell.step(work)));
}
