/**
 * `proglog produce --follow FILE`: appends each line of a file to a log exactly
 * once and in order, across rotations of the file, outages of the cluster and
 * restarts of this process. It stops rather than skip a line that it has read, or
 * repeat one that it has sent.
 */
import { resolve } from "node:path";
import type { Clock, Random, Scheduler } from "../../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { sleep } from "../../../../core/timing/time.ts";
import {
  type Accepted,
  decodeRecords,
  type EncodedRecords,
  type ProglogClient,
} from "../../../../net/client/mod.ts";
import { waitsAtStartup } from "../../../../net/client/outages.ts";
import { clusterReplacedError } from "../../../../net/client/retry.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { pathExists } from "../../../../net/os/files.ts";
import { getEnv } from "../../../../net/os/process.ts";
import { createRandom } from "../../../../net/os/random.ts";
import {
  checkFollowable,
  RotatingFile,
  type RotationState,
} from "./rotating_file.ts";
import { stateDirectory } from "../../../options/data_directory.ts";
import { isEncodingError } from "../record_encoder.ts";
import { LineReader, type ReadResult } from "./follow_lines.ts";
import { PositionFile } from "./follow_position.ts";
import { checkRepeats, recoverPosition } from "./follow_recovery.ts";
import {
  type OutageReporter,
  retryUntilStopped,
} from "../../../shared/outages.ts";
import { printNotice } from "../../../terminal/output.ts";
import type { LineFormat } from "../produce_options.ts";
import { isTableLimitError } from "../../../../core/cluster/tables.ts";

/** The arguments of {@link followFile}. */
export interface FollowOptions extends LineFormat {
  readonly file: string;
  readonly log: string;
  readonly batchCountMax: number;
  /** The line delimiter; undefined for text lines. */
  readonly delimiter: Uint8Array | undefined;
  /** Whether to skip lines that are too large and rotated files that are not text. */
  readonly skipInvalid?: boolean | undefined;
  /** Whether to continue if the topic may already have the next lines. */
  readonly allowRepeats?: boolean | undefined;
  /** How long to retry at startup if no agent is reachable. */
  readonly timeoutMs: number;
  /** A signal that stops the follower without an error. */
  readonly signal: AbortSignal;
  /** Called for each acknowledged batch, in order. */
  readonly report: (accepted: Accepted) => void;
  readonly reportOutage: OutageReporter;
}

/** The dependencies of a follower. Tests replace them. */
export interface FollowEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** The directory under which the directory of position files is created. */
  readonly stateDirectory: string;
  readonly warn: (message: string) => void;
}

const POLL_INTERVAL_MS = 250;
/** How long a follower that is stopping waits for the response to a request in flight. */
const STOP_GRACE_MS = 1_000;
/** The number of bytes to quote of a line that is too large. */
const QUOTED_BYTES = 40;

/** Follows a file until the signal aborts, or until an error that a retry cannot fix. */
export async function followFile(
  client: ProglogClient,
  options: FollowOptions,
  env: FollowEnvironment = createDefaultEnvironment(),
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
  const clusterId = await fetchClusterId(context);
  if (clusterId === undefined) return;
  const target = { file, log: options.log, clusterId };
  const position = new PositionFile(target, env.stateDirectory);
  try {
    const recovery = { ...context, position, target };
    await retry(context, () => recoverPosition(client, recovery));
    if (!options.signal.aborted) await new Follower(context, position).run();
  } finally {
    position.close();
  }
}

function createDefaultEnvironment(): FollowEnvironment {
  return {
    clock: createClock(),
    scheduler: createScheduler(),
    random: createRandom(),
    stateDirectory: stateDirectory(getEnv),
    warn: printNotice,
  };
}

type Context = FollowOptions & FollowEnvironment & {
  readonly client: ProglogClient;
};

/**
 * Reads batches of lines, saves each in the position file, and sends it. At
 * most one batch is in flight.
 */
class Follower {
  readonly #context: Context;
  readonly #position: PositionFile;
  readonly #source: RotatingFile;
  readonly #lineReader: LineReader;
  #hasAppended = false;

  constructor(context: Context, position: PositionFile) {
    const { file, clock, warn } = context;
    this.#context = context;
    this.#position = position;
    const state = position.state.rotation;
    this.#source = new RotatingFile(file, { state, clock, warn });
    this.#lineReader = new LineReader(this.#source, context);
  }

  async run(): Promise<void> {
    const context = this.#context;
    try {
      while (!context.signal.aborted) {
        await context.encoder?.confirm();
        this.#source.poll();
        const pending = this.#position.pending ?? this.#nextBatch();
        // Do not save after skipping bytes: after a crash, they are simply
        // skipped again.
        if (pending !== "skipped") this.#save();
        if (typeof pending === "object") await this.#send(pending);
        else {
          const delayMs = pending === "idle" ? POLL_INTERVAL_MS : 0;
          await sleep(context.scheduler, delayMs, context.signal);
        }
      }
      this.#save();
    } finally {
      this.#source.close();
    }
  }

  #nextBatch(): EncodedRecords | "skipped" | "idle" {
    let result: ReadResult;
    try {
      result = this.#lineReader.next();
    } catch (error) {
      // The position file must record that the previous batch was appended.
      if (isEncodingError(error) || isProglogError(error, "too_large")) {
        this.#position.save(omitUnreadBytes(this.#source.state));
      }
      throw error;
    }
    if (typeof result === "string") return result;
    this.#position.setPending(result.records, result.span);
    return result.records;
  }

  #save(): void {
    this.#position.save(this.#source.state);
  }

  async #send(batch: EncodedRecords): Promise<void> {
    const { client, log, report } = this.#context;
    const position = this.#position;
    const append = async () => {
      const producer = client.producer({ log, identity: position.identity });
      const sent = producer.send(batch);
      return (await Promise.all([sent, producer.close()]))[0];
    };
    // Keep polling during an outage. A poll opens each new file, so its lines
    // stay readable even if a later rotation deletes it.
    const whileWaiting = () => {
      this.#source.poll();
      this.#save();
    };
    let accepted: Accepted | undefined;
    try {
      accepted = await retry(this.#context, append, { whileWaiting });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code === "too_large" && !isTableLimitError(error)) {
        return this.#splitOrStop(batch, error);
      }
      if (error.code !== "fenced") throw this.#explainError(error);
      checkRepeats(
        this.#context,
        `topic "${log}" has later lines than the position file, which may be an old copy`,
      );
      return position.restartFrom(position.state);
    }
    if (accepted === undefined) return;
    this.#hasAppended = true;
    position.acknowledge(batch, accepted);
    report(accepted);
  }

  /**
   * Returns a more specific error if the cluster was replaced, or the log was
   * deleted or renamed, while the follower was running. Otherwise returns
   * `error`.
   */
  #explainError(error: ProglogError): ProglogError {
    const { code, details } = error;
    if (code === "wrong_cluster") return clusterReplacedError(error);
    if (!this.#hasAppended || details["kind"] !== "unknown_log") return error;
    const { file, log } = this.#context;
    return new ProglogError(
      code,
      `Cannot continue appending ${file}: the topic "${log}" was deleted or renamed`,
      { details, cause: error },
    );
  }

  /**
   * Splits a batch that the agent rejected as too large. Throws `too_large` for a single
   * line, which stays pending for the next run, unless it may be skipped.
   */
  #splitOrStop(batch: EncodedRecords, cause: ProglogError): void {
    const [record, ...others] = decodeRecords(batch.records);
    if (record === undefined || others.length > 0) {
      return this.#position.splitPending(batch);
    }
    const { value } = record;
    const preview = new TextDecoder().decode(value.subarray(0, QUOTED_BYTES));
    const { file, skipInvalid, warn } = this.#context;
    const problem =
      `a line of ${value.length} bytes in ${file} that starts with "${preview}". ${cause.message}`;
    if (!skipInvalid) {
      throw new ProglogError(
        "too_large",
        `Stopped at ${problem}. To skip the line, add --skip-invalid`,
        { cause },
      );
    }
    warn(`skipped ${problem}`);
    this.#position.dropPending();
  }
}

/**
 * Returns the ID of the cluster, which selects the position file, or undefined
 * if the signal is aborted. Retries unreachable agents until the timeout, and
 * waits indefinitely for agents that have not formed a cluster yet.
 */
async function fetchClusterId(context: Context): Promise<string | undefined> {
  const { client, clock, signal, timeoutMs } = context;
  while (!signal.aborted) {
    // The timeout includes the first attempt. The client reports unreachable agents.
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    let failure: ProglogError | undefined;
    await retry(context, () => client.servers(), {
      onWait: (error) => {
        failure = waitsAtStartup(error, { mayWaitAtStartup: true })
          ? undefined
          : error;
        if (failure === undefined) context.reportOutage(error);
      },
      whileWaiting: () => {
        if (failure && clock.monotonicMs() >= deadlineMs) throw failure;
      },
    });
    if (client.clusterId !== undefined) return client.clusterId;
    await sleep(context.scheduler, POLL_INTERVAL_MS, context.signal);
  }
  return undefined;
}

/**
 * Retries an idempotent call during an outage. Returns undefined if the signal is
 * aborted.
 */
async function retry<T>(
  context: Context,
  call: () => Promise<T>,
  { whileWaiting, onWait = context.reportOutage }: {
    readonly whileWaiting?: () => void;
    readonly onWait?: OutageReporter;
  } = {},
): Promise<T | undefined> {
  const { clock, scheduler, random, signal } = context;
  if (signal.aborted) return undefined;
  // A failure of `whileWaiting` must also end the retries.
  const ended = new AbortController();
  const end = () => ended.abort();
  signal.addEventListener("abort", end);
  const options = { clock, scheduler, random, onWait };
  try {
    const result = retryUntilStopped(call, {
      ...options,
      signal: ended.signal,
    });
    return await awaitWithStopGrace(context, result, whileWaiting);
  } finally {
    signal.removeEventListener("abort", end);
    end();
  }
}

/**
 * Waits for `call`, and runs `whileWaiting` at each poll interval. Returns
 * undefined if the call is still in flight `STOP_GRACE_MS` after the signal is
 * aborted.
 */
async function awaitWithStopGrace<T>(
  { scheduler, signal }: Context,
  call: Promise<T>,
  whileWaiting?: () => void,
): Promise<T | undefined> {
  const interruption = Promise.withResolvers<undefined>();
  let graceMs = STOP_GRACE_MS;
  const tick = () => {
    if (signal.aborted) graceMs -= POLL_INTERVAL_MS;
    if (graceMs <= 0) return interruption.resolve(undefined);
    cancel = scheduler.after(POLL_INTERVAL_MS, tick);
    try {
      whileWaiting?.();
    } catch (error) {
      interruption.reject(error);
    }
  };
  let cancel = scheduler.after(POLL_INTERVAL_MS, tick);
  try {
    return await Promise.race([call, interruption.promise]);
  } finally {
    cancel();
  }
}

/**
 * Returns a state that identifies files only by the bytes that were read, so that the user
 * can edit the line at which the command has stopped.
 */
function omitUnreadBytes(state: RotationState): RotationState {
  const files = state.files.map((file) => ({
    ...file,
    head: file.head.slice(0, file.position),
  }));
  return { ...state, files };
}
