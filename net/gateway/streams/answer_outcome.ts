/**
 * Determines how a resumable answer ended. A resumable answer is a stream with
 * a single writer and a stored outcome, "done" or "error". This file also
 * handles answers whose writer died.
 *
 * A stored answer may be closed without an outcome. It has then failed if there is a
 * second stream, NAME.error, which holds the message. No agent writes such a stream.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../core/errors.ts";
import { isShortName } from "../../../core/names.ts";
import type { LiveReadOptions } from "./read.ts";
import type { StreamInfo, StreamOutcome } from "./store.ts";
import type { StreamRequest } from "./write.ts";

const ERROR_STREAM_SUFFIX = ".error";
const ERROR_STREAM_BYTES_MAX = 1024 * 1024;
/** Twice the longest interval between the heartbeats of a writer. */
const GRACE_PERIOD_MAX_MS = 10_000;

/** The outcome of an answer that has lost records. */
export const TRUNCATED_OUTCOME = {
  status: "error",
  message:
    "The answer is incomplete: a trim, retention or a restore removed a part of it",
} as const satisfies StreamOutcome;

/** Returns the outcome of an answer, or undefined if it is still open. */
export async function findOutcome(
  { store, name }: StreamRequest,
  stream: StreamInfo,
): Promise<StreamOutcome | undefined> {
  if (!stream.isClosed) return undefined;
  if (stream.outcome !== undefined) return stream.outcome;
  // The outcome may have been removed together with the closing record.
  if (stream.lowestOffset >= stream.stableOffset && stream.lowestOffset > 0) {
    return TRUNCATED_OUTCOME;
  }
  const errorName = errorStreamName(name);
  if (errorName === undefined) return { status: "done" };
  const errorStream = await store.find(errorName, "use");
  if (errorStream === undefined) return { status: "done" };
  const { messages } = await store.read(errorName, {
    from: errorStream.lowestOffset,
    bytesMax: ERROR_STREAM_BYTES_MAX,
  });
  const message = new TextDecoder().decode(concatBytes(messages));
  return { status: "error", message: message || "The answer failed" };
}

/** Returns the name of an answer's error stream, unless it is too long. */
export function errorStreamName(name: string): string | undefined {
  const errorName = `${name}${ERROR_STREAM_SUFFIX}`;
  return isShortName(errorName) ? errorName : undefined;
}

/**
 * The period in which an idle writer must write again to keep its answer open.
 */
export interface GracePeriod {
  /** The time until the grace period begins, or 0 if it has begun. */
  readonly startsInMs: number;
  readonly durationMs: number;
}

/**
 * Returns the grace period of an answer's writer, or undefined if the answer is
 * closed or its writer has no timeout.
 *
 * The grace period is the last part of the writer's timeout. A request must
 * wait for its full duration, on a node that has a leader. An outage or a wrong
 * clock can therefore start the grace period early, but cannot close the answer
 * of a live writer.
 */
export function computeGracePeriod(
  stream: StreamInfo,
  { clock }: LiveReadOptions,
): GracePeriod | undefined {
  const timeoutMs = stream.owner?.timeoutMs ?? 0;
  if (stream.isClosed || timeoutMs === 0) return undefined;
  const durationMs = Math.min(timeoutMs / 3, GRACE_PERIOD_MAX_MS);
  const startsAtMs = stream.lastWriteMs + timeoutMs - durationMs;
  return { startsInMs: Math.max(0, startsAtMs - clock.wallMs()), durationMs };
}

/**
 * Closes an answer whose writer has timed out, unless the writer has written
 * since the `StreamInfo` was read. Returns the outcome only if the caller lacks
 * the permission to store it.
 */
export async function closeAbandoned(
  { store, name }: StreamRequest,
  { generation, stableOffset, owner }: StreamInfo,
): Promise<StreamOutcome | undefined> {
  const outcome = {
    status: "error",
    message:
      `The answer is incomplete: its writer sent nothing for ${owner?.timeoutMs} ms`,
  } as const;
  try {
    await store.append(name, {
      messages: [],
      closesStream: true,
      outcome,
      generation,
      expectNextOffset: stableOffset,
    });
    return undefined;
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    // The append was denied before its conditions were checked.
    const stream = await store.find(name, "inspect");
    const isUnchanged = stream?.generation === generation &&
      stream.stableOffset === stableOffset && !stream.isClosed;
    return isUnchanged ? outcome : undefined;
  }
}
