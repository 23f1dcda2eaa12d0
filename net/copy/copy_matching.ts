/**
 * `proglog copy --from 'orders/*' --to 'backup/orders/*'`: each log whose name matches,
 * into one of its own. With --follow also logs that are made later.
 */
import { setTimeout as wait } from "node:timers/promises";
import { ProglogError } from "../core/errors.ts";
import type { ProglogClient } from "../net/client/mod.ts";
import { copyLog, type CopyOptions } from "../net/copy/copy_log.ts";

export interface CopyMatchingOptions
  extends Omit<CopyOptions, "source" | "target" | "onBegin"> {
  readonly source: Place;
  readonly target: Place;
}

interface Place {
  readonly client: ProglogClient;
  /** Has one "*", which stands for the same text at both ends. */
  readonly log: string;
}

export interface CopiedLog {
  readonly from: string;
  readonly to: string;
  /** Of the source: the first offset that is not copied. */
  readonly next: number;
}

const STAR = "*";
const LOGS_AT_ONCE = 16;
/** How soon a new log is noticed. */
const LIST_INTERVAL_MS = 5_000;

/** What the star stands for in a name; undefined where the name does not match. */
function starIn(pattern: string, name: string): string | undefined {
  const [before = "", after = ""] = pattern.split(STAR);
  const isLong = name.length >= before.length + after.length;
  const isMatch = isLong && name.startsWith(before) && name.endsWith(after);
  return isMatch
    ? name.slice(before.length, name.length - after.length)
    : undefined;
}

/** Answers the logs that were copied, by name. */
export async function copyMatching(
  options: CopyMatchingOptions,
): Promise<CopiedLog[]> {
  const failed = new AbortController();
  const signal = AbortSignal.any([options.signal, failed.signal]);
  const copies = new Map<string, Promise<CopiedLog>>();
  const { follow } = options;
  try {
    do {
      for await (const { from, to } of matching(options)) {
        if (copies.has(from) || signal.aborted) continue;
        const copy = copyOne({ ...options, signal }, from, to);
        copies.set(from, copy);
        copy.catch((error) => failed.abort(error));
        if (!follow && copies.size % LOGS_AT_ONCE === 0) {
          await Promise.all(copies.values());
        }
      }
      if (follow) {
        await wait(LIST_INTERVAL_MS, undefined, { signal })
          .catch(() => undefined);
      }
    } while (follow && !signal.aborted);
    return await Promise.all(copies.values());
  } finally {
    failed.abort();
    await Promise.allSettled(copies.values());
  }
}

async function copyOne(
  options: CopyMatchingOptions,
  from: string,
  to: string,
): Promise<CopiedLog> {
  const { client } = options.source;
  const next = await copyLog({
    ...options,
    source: { client, log: from, clusterId: () => client.clusterId },
    target: { client: options.target.client, log: to },
    onBegin: () => undefined,
  });
  return { from, to, next };
}

async function* matching({ source, target }: CopyMatchingOptions) {
  const [prefix = ""] = source.log.split(STAR);
  for await (const { name } of source.client.logs.list({ prefix })) {
    const star = starIn(source.log, name);
    if (star === undefined) continue;
    const to = target.log.replace(STAR, () => star);
    const isSame = source.client.clusterId === target.client.clusterId;
    if (isSame && starIn(source.log, to) !== undefined) {
      throw copiedAgain(source.log, to);
    }
    yield { from: name, to };
  }
}

function copiedAgain(pattern: string, to: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot copy ${pattern} to ${to}: that name matches, too, and would be copied again`,
  );
}
