/**
 * A store for resumable streams of AI model output, called answers. A client
 * can read an answer while it is being written. After a reconnect it can resume
 * from its last position, through any server of the application.
 *
 * The store works with `createResumableStreamContext` of `assistant-stream`. It
 * uses only web APIs, so it runs in Node, Deno, browsers and workerd. See
 * examples/resumable_chat.ts for a complete program.
 * @module
 */
import {
  callback,
  invalidArgumentError,
  listOf,
  milliseconds,
  millisecondsUpTo,
  optional,
  readOptions,
  text,
} from "../../core/text/arguments.ts";
import type { Scheduler } from "../../core/env.ts";
import { quoteName } from "../../core/names.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { createScheduler, timeoutSignal } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import { AnswerStore } from "./resumable/store.ts";
import { Transport } from "./resumable/transport.ts";
import type { LeasedResumableStore } from "./resumable/types.ts";
import { checkArgumentCount } from "./arguments.ts";

export {
  type ResumableErrorCode,
  ResumableStoreError,
} from "./resumable/errors.ts";
export type {
  LeasedResumableStore,
  ResumableAcquisition,
  ResumableEntry,
  ResumableLease,
  ResumableStatus,
  ResumableStore,
} from "./resumable/types.ts";

/** The options of `createResumableStore`. */
export interface ResumableStoreOptions<
  Url extends string | readonly string[] = string,
> {
  /**
   * The URL of an agent, such as "https://log1:8400", or a list of URLs of
   * agents in one cluster.
   */
  readonly url: Url;
  /**
   * A bearer token from `proglog users token create`. Defaults to none.
   */
  readonly token?: string | undefined;
  /**
   * The prefix of the names of the logs that hold the answers. Defaults to
   * "answers".
   */
  readonly prefix?: string | undefined;
  /**
   * Milliseconds of inactivity after which an answer is deleted. Defaults to
   * one day.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Milliseconds without an append or a heartbeat after which an answer ends
   * with an error. The store that created the answer sends heartbeats
   * automatically. Must be at least 1,000, or 0 for no limit. Defaults to
   * 30,000.
   */
  readonly writerTimeoutMs?: number | undefined;
  /**
   * How many milliseconds to keep retrying a request after it has failed at
   * every URL. Defaults to 30,000.
   */
  readonly retryTimeoutMs?: number | undefined;
  /**
   * The `fetch` function to use, for example for client certificates or a
   * proxy. Defaults to the global `fetch`.
   */
  readonly fetch?: typeof fetch | undefined;
}

const TIMEOUT_DEFAULT_MS = 30_000;
const WRITER_TIMEOUT_MS_MIN = 1_000;

const OPTION_CHECKS = {
  url: parseUrls,
  token: optional(text),
  prefix: optional(text),
  ttlMs: optional(milliseconds),
  writerTimeoutMs: optional(parseWriterTimeout),
  retryTimeoutMs: optional(milliseconds),
  fetch: optional(callback<typeof fetch>()),
};

/** A scheduler whose timers do not keep the process alive in any runtime. */
const BACKGROUND_SCHEDULER: Scheduler = {
  after(delayMs, run) {
    const signal = timeoutSignal(Math.ceil(delayMs));
    signal.addEventListener("abort", run);
    return () => signal.removeEventListener("abort", run);
  },
};

/**
 * Creates a store. It sends no request until it is used, and does not need to
 * be closed.
 *
 * @throws {ProglogError} `invalid_argument` if an option is invalid.
 */
export function createResumableStore(
  options: ResumableStoreOptions<string | readonly string[]>,
): LeasedResumableStore {
  checkArgumentCount("createResumableStore()", arguments, ["options"]);
  const {
    url: urls,
    token,
    prefix = "answers",
    ttlMs = DAY_MS,
    writerTimeoutMs = TIMEOUT_DEFAULT_MS,
    retryTimeoutMs = TIMEOUT_DEFAULT_MS,
    fetch = globalThis.fetch,
  } = readOptions(options, OPTION_CHECKS, { call: "createResumableStore()" });
  const sender = new Transport({
    urls,
    prefix,
    token,
    retryTimeoutMs,
    fetch,
    scheduler: createScheduler(),
    random: createRandom(),
  });
  const scheduler = BACKGROUND_SCHEDULER;
  return new AnswerStore({ sender, scheduler, ttlMs, writerTimeoutMs });
}

function parseUrls(value: unknown, name: string): URL[] {
  if (!Array.isArray(value)) return [parseUrl(value, name)];
  if (value.length > 0) return listOf(parseUrl)(value, name);
  throw invalidArgumentError(name, {
    actual: "an empty array",
    expected: "a list of URLs",
  });
}

function parseUrl(value: unknown, name: string): URL {
  const url = text(value, name);
  if (/^\s*https?:/i.test(url) && URL.canParse(url)) return new URL(url);
  throw invalidArgumentError(name, {
    actual: quoteName(url),
    expected: 'a URL such as "https://log1:8400"',
  });
}

function parseWriterTimeout(value: unknown, name: string): number {
  const timeoutMs = Math.ceil(millisecondsUpTo(value, name, 365 * DAY_MS));
  if (timeoutMs === 0 || timeoutMs >= WRITER_TIMEOUT_MS_MIN) return timeoutMs;
  throw invalidArgumentError(name, {
    actual: String(value),
    expected: `0 or at least ${WRITER_TIMEOUT_MS_MIN} milliseconds`,
  });
}
