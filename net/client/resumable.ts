/**
 * A store for answers that an AI model writes while people read them. A reader that
 * reconnects continues where it was, on any server of the application.
 *
 * The store fits `assistant-stream` (`createResumableStreamContext({ store })`) and
 * uses only web APIs, so it runs in Node, Deno, browsers and workerd. It needs agents
 * of version 0.3.0 or later. examples/resumable_chat.ts is a complete program.
 * @module
 */
import {
  callback,
  invalidArgumentError,
  listOf,
  milliseconds,
  optional,
  text,
} from "../../core/arguments.ts";
import type { Scheduler } from "../../core/env.ts";
import { quoteName } from "../../core/names.ts";
import { createScheduler, timeoutSignal } from "../os/clock.ts";
import { readOptions } from "../os/options.ts";
import { createRandom } from "../os/random.ts";
import { AnswerStore } from "./resumable/store.ts";
import { Transport } from "./resumable/transport.ts";
import type { LeasedResumableStore } from "./resumable/types.ts";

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
  /** The URL of an agent, such as "https://log1:8400", or of several in one cluster. */
  readonly url: Url;
  /** A token from `proglog tokens issue`, for agents with --tokens-file. */
  readonly token?: string | undefined;
  /** The answers are logs below this name. Default: "answers". */
  readonly prefix?: string | undefined;
  /** The time without use after which an answer is deleted. Default: one day. */
  readonly ttlMs?: number | undefined;
  /**
   * The time without an append or a heartbeat after which an answer ends with an
   * error. The store that acquired the answer sends the heartbeats. At least 1,000,
   * or 0 for no limit. Default: 30,000.
   */
  readonly writerTimeoutMs?: number | undefined;
  /** How long a request is retried after it has failed at every URL. Default: 30,000. */
  readonly retryTimeoutMs?: number | undefined;
  /** A replacement for the global `fetch`, for client certificates and proxies. */
  readonly fetch?: typeof fetch | undefined;
}

const DAY_MS = 86_400_000;
const TIMEOUT_DEFAULT_MS = 30_000;
const WRITER_TIMEOUT_MS_MIN = 1_000;

const OPTIONS = {
  url: parseUrls,
  token: optional(text),
  prefix: optional(text),
  ttlMs: optional(milliseconds),
  writerTimeoutMs: optional(parseWriterTimeout),
  retryTimeoutMs: optional(milliseconds),
  fetch: optional(callback<typeof fetch>()),
};

/** Timers that do not keep the process alive, in every runtime. */
const BACKGROUND_SCHEDULER: Scheduler = {
  after(delayMs, run) {
    const signal = timeoutSignal(Math.ceil(delayMs));
    signal.addEventListener("abort", run);
    return () => signal.removeEventListener("abort", run);
  },
};

/** Creates a store. It sends no request until it is used, and needs no closing. */
export function createResumableStore(
  options: ResumableStoreOptions<string | readonly string[]>,
): LeasedResumableStore {
  const {
    url: urls,
    token,
    prefix = "answers",
    ttlMs = DAY_MS,
    writerTimeoutMs = TIMEOUT_DEFAULT_MS,
    retryTimeoutMs = TIMEOUT_DEFAULT_MS,
    fetch = globalThis.fetch,
  } = readOptions(options, OPTIONS, {
    call: "createResumableStore()",
    critical: ["ttlMs"],
  });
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
  if (/^\s*https?:/i.test(url)) return new URL(url);
  throw invalidArgumentError(name, {
    actual: quoteName(url),
    expected: 'a URL such as "https://log1:8400"',
  });
}

function parseWriterTimeout(value: unknown, name: string): number {
  const timeoutMs = Math.ceil(milliseconds(value, name, 365 * DAY_MS));
  if (timeoutMs === 0 || timeoutMs >= WRITER_TIMEOUT_MS_MIN) return timeoutMs;
  throw invalidArgumentError(name, {
    actual: String(value),
    expected: `0 or at least ${WRITER_TIMEOUT_MS_MIN} milliseconds`,
  });
}
