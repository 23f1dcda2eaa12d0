/**
 * `proglog produce --follow FILE` appends each line of a log file once and in order,
 * across rotations of the file, outages of the cluster and restarts of this process.
 */
import { resolve } from "node:path";
import type { Clock, Scheduler } from "../../../core/env.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../core/errors.ts";
import { sleep } from "../../../core/time.ts";
import {
  type Accepted,
  decodeRecords,
  type EncodedRecords,
  type ProglogClient,
} from "../../../net/client/mod.ts";
import { clusterReplacedError } from "../../../net/client/retry.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { pathExists } from "../../../net/os/files.ts";
import { environment } from "../../../net/os/process.ts";
import {
  checkFollowable,
  RotatingFile,
} from "../../../net/os/rotating_file.ts";
import { stateDirectory } from "../../options/data_directory.ts";
import { LineReader } from "./follow_lines.ts";
import { PositionFile } from "./follow_position.ts";
import { recoverPosition } from "./follow_recovery.ts";
import { printNotice } from "../../terminal/output.ts";
import type { LineFormat } from "./produce_options.ts";

/** The arguments of {@link followFile}. */
export interface FollowOptions extends LineFormat {
  readonly file: string;
  readonly log: string;
  readonly batchCountMax: number;
  /** The line delimiter; undefined for text lines. */
  readonly delimiter: Uint8Array | undefined;
  /** How long the agents may be unreachable at the start. */
  readonly timeoutMs: number;
  /** Stops the follower without an error. */
  readonly signal: AbortSignal;
  readonly report: (accepted: Accepted) => void;
}

/** The dependencies of a follower. Tests replace them. */
export interface FollowEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The parent of the directory of position files. */
  readonly stateDirectory: string;
  readonly warn: (message: string) => void;
}

const POLL_MS = 250;
/** How long a follower that is stopping waits for the response to a request in flight. */
const STOP_GRACE_MS = 1_000;
/** The number of bytes of a skipped line to quote in the warning. */
const QUOTED_BYTES = 40;

/** Follows a file until the signal aborts, or until an error that a retry cannot fix. */
export async function followFile(
  client: ProglogClient,
  options: FollowOptions,
  env: FollowEnvironment = processEnvironment(),
): Promise<void> {
  const file = resolve(options.file);
  checkFollowable(file);
  if (!pathExists(file)) {
    const note = /[*?]/.test(file)
      ? " (--follow does not expand patterns)"
      : "";
    env.warn(`${file} does not exist yet: waiting for it${note}`);
  }
  const context = { ...options, ...env, file, client };
  const clusterId = await findCluster(context);
  if (clusterId === undefined) return;
  const target = { file, log: options.log, clusterId };
  const position = new PositionFile(target, env.stateDirectory);
  try {
    const recovery = { position, target, warn: env.warn };
    await retry(context, () => recoverPosition(client, recovery));
    if (!options.signal.aborted) await new Follower(context, position).run();
  } finally {
    position.close();
  }
}

function processEnvironment(): FollowEnvironment {
  return {
    clock: createClock(),
    scheduler: createScheduler(),
    stateDirectory: stateDirectory(environment),
    warn: printNotice,
  };
}

type Context = FollowOptions & FollowEnvironment & {
  readonly client: ProglogClient;
};

/** The loop that reads a batch, saves it, and sends it. One batch is in flight at most. */
class Follower {
  readonly #context: Context;
  readonly #position: PositionFile;
  readonly #source: RotatingFile;
  readonly #lines: LineReader;
  #hasAppended = false;

  constructor(context: Context, position: PositionFile) {
    const { file, clock, warn } = context;
    this.#context = context;
    this.#position = position;
    const state = position.state.rotation;
    this.#source = new RotatingFile(file, { state, clock, warn });
    this.#lines = new LineReader(this.#source, context);
  }

  async run(): Promise<void> {
    const context = this.#context;
    try {
      while (!context.signal.aborted) {
        this.#source.poll();
        const pending = this.#position.pending ?? this.#nextBatch();
        // A crash while bytes are skipped only repeats the skipping.
        if (pending !== "skipped") this.#save();
        if (typeof pending === "object") await this.#send(pending);
        else {
          const delayMs = pending === "idle" ? POLL_MS : 0;
          await sleep(context.scheduler, delayMs, context.signal);
        }
      }
      this.#save();
    } finally {
      this.#source.close();
    }
  }

  #nextBatch(): EncodedRecords | "skipped" | "idle" {
    const result = this.#lines.next();
    if (typeof result === "string") return result;
    this.#position.begin(result.records, result.span);
    return result.records;
  }

  #save(): void {
    this.#position.save(this.#source.state);
  }

  async #send(batch: EncodedRecords): Promise<void> {
    const { client, log, report, warn } = this.#context;
    const position = this.#position;
    const append = async () => {
      const producer = client.producer({ log, identity: position.identity });
      const sent = producer.send(batch);
      return (await Promise.all([sent, producer.close()]))[0];
    };
    // Polling opens each file as it appears, so a rotation cannot delete unread lines.
    const whileWaiting = () => {
      this.#source.poll();
      this.#save();
    };
    let accepted: Accepted | undefined;
    try {
      accepted = await retry(this.#context, append, whileWaiting);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code === "too_large") return this.#shrink(batch, error.message);
      if (error.code !== "fenced") throw this.#explain(error);
      warn(
        `lines may be repeated: log "${log}" has later lines than the position file, which may be an old copy`,
      );
      return position.restartFrom(position.state);
    }
    if (accepted === undefined) return;
    this.#hasAppended = true;
    position.acknowledge(batch, accepted);
    report(accepted);
  }

  /** Names the cause of an error if the cluster or the log has changed since the start. */
  #explain(error: ProglogError): ProglogError {
    const { code, details } = error;
    if (code === "wrong_cluster") return clusterReplacedError(error);
    if (!this.#hasAppended || details["kind"] !== "unknown_log") return error;
    const { file, log } = this.#context;
    return new ProglogError(
      code,
      `Cannot continue appending ${file}: the log "${log}" was deleted or renamed`,
      { details, cause: error },
    );
  }

  /** Splits a batch that the agent rejected as too large, or skips its only line. */
  #shrink(batch: EncodedRecords, reason: string): void {
    const [record, ...others] = decodeRecords(batch.records);
    if (record === undefined || others.length > 0) {
      return this.#position.splitPending(batch);
    }
    const { value } = record;
    const start = new TextDecoder().decode(value.subarray(0, QUOTED_BYTES));
    this.#context.warn(
      `skipped a line of ${value.length} bytes in ${this.#context.file} that starts with "${start}". ${reason}`,
    );
    this.#position.dropPending();
  }
}

/**
 * Returns the ID of the cluster, which selects the position file, or undefined after
 * the signal. Retries unreachable agents until the timeout, as `produce` does, and
 * waits for agents that have not formed a cluster yet.
 */
async function findCluster(context: Context): Promise<string | undefined> {
  const { client, clock, signal, timeoutMs } = context;
  let deadlineMs = clock.monotonicMs() + timeoutMs;
  while (!signal.aborted) {
    try {
      await untilStopped(context, client.servers());
      if (client.clusterId !== undefined) return client.clusterId;
      deadlineMs = clock.monotonicMs() + timeoutMs;
    } catch (error) {
      if (!isTransient(error) || clock.monotonicMs() >= deadlineMs) throw error;
    }
    await sleep(context.scheduler, POLL_MS, context.signal);
  }
  return undefined;
}

/** Repeats an idempotent call until it succeeds. Returns undefined after the signal. */
async function retry<T>(
  context: Context,
  call: () => Promise<T>,
  whileWaiting?: () => void,
): Promise<T | undefined> {
  let isReported = false;
  while (!context.signal.aborted) {
    try {
      return await untilStopped(context, call(), whileWaiting);
    } catch (error) {
      if (!isProglogError(error) || !isTransient(error)) throw error;
      // The client itself reports unreachable agents.
      if (error.code === "disk_full" && !isReported) {
        context.warn(`${error.message}. Retrying`);
        isReported = true;
      }
    }
    await sleep(context.scheduler, POLL_MS, context.signal);
    whileWaiting?.();
  }
  return undefined;
}

function isTransient(error: unknown): boolean {
  if (!isProglogError(error)) return false;
  // A full disk under the position file has a path, and ends the follower.
  if (error.code === "disk_full") return !("path" in error.details);
  return outcomeOf(error) === "unknown" ||
    ["unavailable", "overloaded", "not_leader"].includes(error.code);
}

/**
 * Waits for `call`, and runs `whileWaiting` at each poll interval. Returns undefined if
 * the call is still in flight a short time after the signal.
 */
async function untilStopped<T>(
  { scheduler, signal }: Context,
  call: Promise<T>,
  whileWaiting?: () => void,
): Promise<T | undefined> {
  const abandoned = Promise.withResolvers<undefined>();
  let graceMs = STOP_GRACE_MS;
  const tick = () => {
    if (signal.aborted) graceMs -= POLL_MS;
    if (graceMs <= 0) return abandoned.resolve(undefined);
    cancel = scheduler.after(POLL_MS, tick);
    try {
      whileWaiting?.();
    } catch (error) {
      abandoned.reject(error);
    }
  };
  let cancel = scheduler.after(POLL_MS, tick);
  try {
    return await Promise.race([call, abandoned.promise]);
  } finally {
    cancel();
  }
}
