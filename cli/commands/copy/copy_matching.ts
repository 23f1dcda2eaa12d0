/**
 * Copies every log whose name matches a pattern to a separate target log. A
 * mirror, which is a copy with `follow` set, also copies logs that are created
 * later.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  clusterReplacedError,
  copyLog,
  type CopyOptions,
  IDLE_CHECK_INTERVAL_MS,
} from "./copy_log.ts";
import { checkCopyKeepsDenials } from "../../shared/copy_denials.ts";
import { retryOutages } from "./outages.ts";

/** The arguments of {@link copyMatching}. */
export interface CopyMatchingOptions
  extends Omit<CopyOptions, "source" | "target" | "onBegin"> {
  readonly source: PatternSide;
  readonly target: PatternSide;
  /** How often a mirror lists the logs of the source; default 5 s. */
  readonly listIntervalMs?: number;
}

interface PatternSide {
  readonly client: ProglogClient;
  /**
   * A name pattern with one "*". The text that "*" matches in a source name is
   * substituted for "*" in the target pattern.
   */
  readonly log: string;
}

interface LogPair {
  readonly from: string;
  readonly to: string;
}

interface Match extends LogPair {
  /** The topic of the source log, if that has several partitions. */
  readonly topic: string | undefined;
}

/** The result of copying one log. */
export interface CopiedLog extends LogPair {
  /** The first source offset that is not copied. */
  readonly next: number;
}

const WILDCARD = "*";
/**
 * Maximum number of copies that start concurrently, or that run concurrently
 * without `follow`.
 */
const CONCURRENCY = 16;
const LIST_INTERVAL_MS = 5_000;
/**
 * The time that each log adds to the interval between idle checks. It limits
 * the checks of all logs to 20 per second.
 */
const IDLE_CHECK_MS_PER_LOG = 50;

/**
 * Copies the matching logs and returns the results, sorted by source name. If a
 * log is deleted or renamed, only its copy ends; any other permanent error ends
 * all copies. Without `follow`, throws `not_found` if no topic matches.
 */
export async function copyMatching(
  options: CopyMatchingOptions,
): Promise<CopiedLog[]> {
  const copies = new CopyGroup(options);
  try {
    await copies.run();
  } catch (error) {
    copies.fail(
      isProglogError(error, "wrong_cluster")
        ? clusterReplacedError(error)
        : error,
    );
  }
  return await copies.waitForResults();
}

/** Runs the copies of all logs that match a pattern. */
class CopyGroup {
  readonly #options: CopyMatchingOptions;
  readonly #failureController = new AbortController();
  /** The running copies by source name. Their promises do not reject. */
  readonly #running = new Map<string, Promise<void>>();
  readonly #results: CopiedLog[] = [];
  readonly #reportedTopics = new Set<string>();

  constructor(options: CopyMatchingOptions) {
    const signal = AbortSignal.any([
      options.signal,
      this.#failureController.signal,
    ]);
    this.#options = { ...options, signal };
  }

  /**
   * Starts a copy of each matching log. With `follow`, it keeps polling for new
   * matches.
   */
  async run(): Promise<void> {
    const options = this.#options;
    const { source, follow, signal, listIntervalMs, onWarning } = options;
    for (let isFirstListing = true; !signal.aborted; isFirstListing = false) {
      const pairs = await retryOutages(options, async () => {
        const matches = await listMatches(options);
        await this.#checkDenials(matches);
        return matches;
      });
      if (pairs === undefined) return;
      if (isFirstListing && pairs.length === 0) {
        if (!follow) throw noMatchError(source.log);
        onWarning?.(`no topic matches "${source.log}" yet; waiting for one`);
      }
      this.#warnAboutTopics(pairs);
      // The start position applies only to the initial logs. Logs that appear
      // later are copied in full.
      await this.#startAll(pairs, isFirstListing ? options.start : undefined);
      if (!follow) return;
      const delayMs = listIntervalMs ?? LIST_INTERVAL_MS;
      await sleep(options.scheduler, delayMs, options.signal);
    }
  }

  /** Aborts all copies. `waitForResults` then throws the first error. */
  fail(error: unknown): void {
    this.#failureController.abort(error);
  }

  /**
   * Waits for all copies to end, and returns their results sorted by source
   * name.
   */
  async waitForResults(): Promise<CopiedLog[]> {
    await Promise.all(this.#running.values());
    this.#failureController.signal.throwIfAborted();
    return this.#results.sort((a, b) => a.from < b.from ? -1 : 1);
  }

  #warnAboutTopics(matches: readonly Match[]): void {
    for (const { topic } of matches) {
      if (topic === undefined || this.#reportedTopics.has(topic)) continue;
      this.#reportedTopics.add(topic);
      this.#options.onWarning?.(
        `the matching partitions of topic ${topic} are copied as separate topics; to copy the whole topic, use \`proglog copy --topic\``,
      );
    }
  }

  /** Rejects if a copy that has yet to start would free its records from a denial. */
  async #checkDenials(pairs: readonly LogPair[]): Promise<void> {
    const { source, target } = this.#options;
    if (source.client.clusterId !== target.client.clusterId) return;
    for (const pair of pairs) {
      if (this.#running.has(pair.from)) continue;
      await checkCopyKeepsDenials(target.client, pair);
    }
  }

  async #startAll(
    pairs: readonly LogPair[],
    start: CopyOptions["start"],
  ): Promise<void> {
    const queue = pairs.filter(({ from }) => !this.#running.has(from)).values();
    const runWorker = async (): Promise<void> => {
      for (const pair of queue) {
        if (this.#options.signal.aborted) return;
        await this.#start(pair, start);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, runWorker));
  }

  /**
   * Starts one copy. The promise resolves when the copy has ended or, with
   * `follow`, as soon as it has begun.
   */
  #start({ from, to }: LogPair, start: CopyOptions["start"]): Promise<void> {
    const { source: { client }, target, follow, onWarning } = this.#options;
    const { promise, resolve } = Promise.withResolvers<void>();
    const copy = copyLog({
      getIdleCheckIntervalMs: () =>
        Math.max(
          IDLE_CHECK_INTERVAL_MS,
          this.#running.size * IDLE_CHECK_MS_PER_LOG,
        ),
      ...this.#options,
      start,
      source: { client, log: from, clusterId: () => client.clusterId },
      target: { client: target.client, log: to },
      onBegin: () => follow && resolve(),
    }).then(
      (next) => void this.#results.push({ from, to, next }),
      (error) => {
        if (!isLogGone(error)) return this.fail(error);
        onWarning?.(`the copy of ${from} to ${to} ended: ${error.message}`);
      },
    ).finally(() => {
      this.#running.delete(from);
      resolve();
    });
    this.#running.set(from, copy);
    return promise;
  }
}

function isLogGone(error: unknown): error is ProglogError {
  return isProglogError(error, "not_found") &&
    ["copy_log_gone", "unknown_log"].includes(`${error.details["kind"]}`);
}

async function listMatches(
  { source, target }: CopyMatchingOptions,
): Promise<Match[]> {
  const [prefix = ""] = source.log.split(WILDCARD);
  const pairs: Match[] = [];
  for await (const { name, topic } of source.client.logs.list({ prefix })) {
    const matchedText = matchWildcard(source.log, name);
    if (matchedText === undefined) continue;
    const to = target.log.replace(WILDCARD, () => matchedText);
    const isSameCluster = source.client.clusterId === target.client.clusterId;
    if (isSameCluster && matchWildcard(source.log, to) !== undefined) {
      throw recursiveCopyError(source.log, to);
    }
    pairs.push({ from: name, to, topic });
  }
  return pairs;
}

/**
 * Returns the text that "*" matches, or undefined if the name does not match.
 */
function matchWildcard(pattern: string, name: string): string | undefined {
  const [prefix = "", suffix = ""] = pattern.split(WILDCARD);
  const isMatch = name.length >= prefix.length + suffix.length &&
    name.startsWith(prefix) && name.endsWith(suffix);
  return isMatch
    ? name.slice(prefix.length, name.length - suffix.length)
    : undefined;
}

function noMatchError(pattern: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot copy: no topic matches "${pattern}"`,
    { details: { kind: "no_match" } },
  );
}

function recursiveCopyError(pattern: string, to: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot copy ${pattern} to ${to}: the target also matches the pattern and would be copied again`,
  );
}
