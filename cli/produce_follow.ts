/**
 * `proglog produce --follow FILE`: each line that a program writes to a log file, once
 * and in order, also over rotations of the file and ends of this process.
 */
import { once } from "node:events";
import { resolve } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { isProglogError, outcomeOf, ProglogError } from "../core/errors.ts";
import {
  type Accepted,
  type EncodedRecords,
  type ProglogClient,
  RecordBuilder,
} from "../net/client/mod.ts";
import { isThere } from "../net/os/files.ts";
import { RotatingFile } from "../net/os/rotating_file.ts";
import { FollowPlace } from "./follow_place.ts";
import { LineSplitter } from "./line_splitter.ts";
import { printRemark } from "./output.ts";
import { LINE_BYTES_MAX } from "./produce_job.ts";
import { addLine, type LineForm } from "./produce_options.ts";
import { refuseForeignFormat } from "./text_input.ts";

export interface FollowOptions extends LineForm {
  readonly file: string;
  readonly log: string;
  readonly batchCountMax: number;
  /** What ends a line; undefined for text. */
  readonly delimiter: Uint8Array | undefined;
  /** How long the agents may be unreachable at the start. */
  readonly timeoutMs: number;
  /** Ends it, without an error. */
  readonly signal: AbortSignal;
  readonly report: (accepted: Accepted) => void;
}

const PIECE_BYTES = 256 * 1024;
const POLL_MS = 250;

export async function followFile(
  client: ProglogClient,
  options: FollowOptions,
): Promise<void> {
  const { log, signal } = options;
  const path = resolve(options.file);
  if (!isThere(path)) printRemark(`${path} does not exist yet: waiting for it`);
  const clusterId = await findCluster(client, options);
  if (clusterId === undefined) return;
  const memory = new FollowPlace({ file: path, log, clusterId });
  const { place } = memory;
  const onGap = (problem: string) =>
    printRemark(`lines may be missing: ${problem}`);
  const file = new RotatingFile(path, { place, onGap });
  try {
    await send(client, memory, options);
    while (!signal.aborted) {
      const batch = nextBatch(file, options);
      if (batch === undefined) {
        memory.settle();
        await pause(signal);
        continue;
      }
      memory.begin(batch, file.place);
      await send(client, memory, options);
    }
  } finally {
    file.close();
    memory.close();
  }
}

/**
 * Returns the ID of the cluster, which selects the position file, or undefined after
 * the signal. Retries unreachable agents until the timeout, as `produce` does, and
 * waits for agents that have not formed a cluster yet.
 */
async function findCluster(
  client: ProglogClient,
  { signal, timeoutMs }: FollowOptions,
): Promise<string | undefined> {
  const stopped = once(signal, "abort");
  let deadlineMs = performance.now() + timeoutMs;
  while (!signal.aborted) {
    try {
      await Promise.race([client.servers(), stopped]);
      if (client.clusterId !== undefined) return client.clusterId;
      deadlineMs = performance.now() + timeoutMs;
    } catch (error) {
      if (!isPassing(error) || performance.now() >= deadlineMs) throw error;
    }
    await pause(signal);
  }
  return undefined;
}

/** Sends what is pending until it is in the log, or the user has enough. */
async function send(
  client: ProglogClient,
  memory: FollowPlace,
  { log, signal, report }: FollowOptions,
): Promise<void> {
  const { pending, identity } = memory;
  while (pending !== undefined && !signal.aborted) {
    const producer = client.producer({ log, identity });
    try {
      const [accepted] = await Promise.all([
        producer.send(pending),
        producer.close(),
      ]);
      memory.acknowledged();
      return report(accepted);
    } catch (error) {
      if (!isPassing(error)) throw error;
      await pause(signal);
    }
  }
}

/** To repeat a batch is safe: the log knows its producer and epoch. */
function isPassing(error: unknown): boolean {
  return isProglogError(error) &&
    (outcomeOf(error) === "unknown" ||
      error.code === "unavailable" || error.code === "overloaded");
}

/** The next lines that are complete; undefined where there are none. */
function nextBatch(
  file: RotatingFile,
  options: FollowOptions,
): EncodedRecords | undefined {
  const { batchCountMax, delimiter } = options;
  for (let bytesMax = PIECE_BYTES;;) {
    const piece = file.read(bytesMax);
    if (piece === undefined) return undefined;
    const { bytes, isLast } = piece;
    if (file.place.position === 0) refuseForeignFormat(bytes);
    const splitter = new LineSplitter(delimiter);
    const lines = [...splitter.split(bytes)];
    if (isLast && lines.length < batchCountMax) lines.push(...splitter.end());
    const isLong = lines.length === 0 && splitter.pendingBytes > 0;
    if (isLong && bytes.length < bytesMax) return undefined;
    if (isLong) {
      if (bytesMax > LINE_BYTES_MAX) throw tooLong(options.file);
      bytesMax *= 2;
      continue;
    }
    const next = lines[batchCountMax];
    file.advance(next?.start ?? bytes.length - splitter.pendingBytes);
    const builder = new RecordBuilder();
    for (const line of lines.slice(0, batchCountMax)) {
      addLine(builder, { ...line, number: 0 }, options);
    }
    if (builder.count > 0) return builder.take();
  }
}

function tooLong(file: string): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot append a line of ${file}: it is longer than ${LINE_BYTES_MAX} bytes, which no agent takes as a record`,
    { details: { path: file, kind: "long_line" } },
  );
}

/** Also ends with the signal. */
async function pause(signal: AbortSignal): Promise<void> {
  await wait(POLL_MS, undefined, { signal }).catch(() => undefined);
}
