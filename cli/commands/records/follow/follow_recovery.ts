/**
 * Finds where to resume a followed file when the destination log was restored,
 * copied or renamed. Such a log has no position file of its own, so the
 * position file of the original log is used.
 *
 * A log stores the last epoch of each producer, and keeps it across backups and
 * renames. The epoch grows with the bytes read from the file, so it shows which
 * lines the log contains, even if the backup is older than the position file.
 */
import { statSync } from "node:fs";
import { formatWithheld } from "../../../../core/cluster/logs/log_ends.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { PRODUCER_AGE_MAX_MS } from "../../../../core/limits.ts";
import {
  type ProglogClient,
  RecordBuilder,
} from "../../../../net/client/mod.ts";
import { toFileInfo } from "./file_content.ts";
import { encodeProduceRequest } from "../../../../net/rpc/log_messages.ts";
import { hashValue, type PositionFile } from "./follow_position.ts";
import type { FollowState, FollowTarget } from "./follow_position_format.ts";

/**
 * A sequence number that `produce --follow` never reaches, so a request with it
 * is always rejected.
 */
const PROBE_SEQUENCE = 2 ** 40;

/** The followed file, and what to do if its lines may be appended twice. */
interface RepeatPolicy {
  readonly file: string;
  readonly allowRepeats?: boolean | undefined;
  readonly warn: (message: string) => void;
}

/** Throws `conflict` because lines may be repeated, or warns if the user allows that. */
export function checkRepeats(policy: RepeatPolicy, reason: string): void {
  if (policy.allowRepeats) {
    return policy.warn(`lines may be repeated: ${reason}`);
  }
  throw new ProglogError(
    "conflict",
    `Cannot follow ${policy.file} without the risk of repeating lines: ${reason}`,
    { details: { kind: "follow" } },
  );
}

/**
 * Adopts the position that was saved for the original log, if there is one. Throws
 * `conflict` if the log may have lines of the file, but does not show which.
 */
export async function recoverPosition(
  client: ProglogClient,
  recovery: RepeatPolicy & {
    readonly position: PositionFile;
    readonly target: FollowTarget;
  },
): Promise<void> {
  const { position, target: { file, log }, warn } = recovery;
  let mayHaveLines = false;
  const hasNoPosition = position.state.epoch === 0;
  const states = position.findNewerStates().filter((state) =>
    belongsToFile(state, file)
  );
  for (const state of states) {
    const epoch = await probeLastEpoch(client, { log, state });
    if (epoch === undefined) {
      if (!hasNoPosition) continue;
      const lastRecord = await findLastRecord(client, { log, state });
      mayHaveLines ||= lastRecord === "unreadable" ||
        (state.target?.log ?? log) === log;
      if (lastRecord !== "present") continue;
    }
    const result = epoch === undefined
      ? { state, isExact: true }
      : rewind(state, epoch);
    position.restartFrom(result.state);
    warn(`topic "${log}" already has lines of ${file}; continuing after them`);
    if (result.isExact) return;
    return warn(
      `lines are missing: topic "${log}" lacks lines that were appended after its backup, and their position is no longer known`,
    );
  }
  if (mayHaveLines && await hasRecords(client, log)) {
    checkRepeats(
      recovery,
      `its saved position belongs to another cluster or topic, and topic "${log}" does not show which of its lines it has`,
    );
  }
  if (position.pending !== undefined && position.ageMs > PRODUCER_AGE_MAX_MS) {
    checkRepeats(
      recovery,
      "its last batch was not confirmed, and is too old for the cluster to recognize",
    );
  }
}

async function hasRecords(
  client: ProglogClient,
  log: string,
): Promise<boolean> {
  try {
    return (await client.logs.describe(log)).nextOffset > 0;
  } catch (error) {
    if (isProglogError(error, "not_found")) return false;
    if (isProglogError(error, "permission_denied")) return true;
    throw error;
  }
}

/**
 * Reports whether a state belongs to `file`. Version 1 states are matched by
 * inode.
 */
function belongsToFile(
  { target, rotation }: FollowState,
  file: string,
): boolean {
  if (target !== undefined) return true;
  const stats = statSync(file, { throwIfNoEntry: false });
  return stats !== undefined && rotation.files[0]?.id === toFileInfo(stats).id;
}

interface LogAndState {
  readonly log: string;
  readonly state: FollowState;
}

/**
 * Returns the last epoch that the log has stored for the producer of `state`,
 * or undefined if the log does not know the producer. It sends a produce
 * request that is always rejected: with `fenced` if the producer is known, and
 * otherwise with `out_of_order`. This needs only the permission to produce.
 */
async function probeLastEpoch(
  client: ProglogClient,
  { log, state }: LogAndState,
): Promise<number | undefined> {
  const builder = new RecordBuilder();
  builder.add("probe");
  const request = encodeProduceRequest({
    log,
    records: builder.take().records,
    producerId: BigInt(state.producerId),
    producerEpoch: 0,
    sequence: PROBE_SEQUENCE,
  });
  try {
    await client.proxyUnary("/log.v1.Log/Produce", request, {
      isRepeatable: "yes",
    });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    if (error.code === "fenced") return Number(error.details["epoch"]);
    if (error.code !== "out_of_order") throw error;
  }
  return undefined;
}

/**
 * Looks for `state.lastRecord` at its recorded offset in the log. Throws
 * `conflict` if that offset is withheld, because a wrong guess repeats or skips lines.
 */
async function findLastRecord(
  client: ProglogClient,
  { log, state: { lastRecord } }: LogAndState,
): Promise<"present" | "absent" | "unreadable"> {
  if (lastRecord === undefined) return "absent";
  const { offset, digest } = lastRecord;
  let withheldCount = 0;
  const onWithheld = (count: number): void => void (withheldCount = count);
  try {
    const range = {
      log,
      offset,
      consistency: "linearizable",
      allowMissedDeletions: true,
    } as const;
    for await (const record of client.records({ ...range, onWithheld })) {
      const isSame = record.offset === offset &&
        hashValue(record.value) === digest;
      return isSame ? "present" : "absent";
    }
  } catch (error) {
    const isUnreadable = isProglogError(error, "offset_out_of_range") ||
      isProglogError(error, "permission_denied");
    if (!isUnreadable) throw error;
    if (withheldCount === 0) return "unreadable";
  }
  if (withheldCount === 0) return "absent";
  throw new ProglogError(
    "conflict",
    `Cannot find the last appended line in topic "${log}": ${
      formatWithheld(withheldCount)
    }`,
    { details: { kind: "withheld", log } },
  );
}

/**
 * Rewinds `state` to just after the batch that was sent with `epoch`. `isExact`
 * is false if the history does not reach back that far, or refers to a file
 * that is no longer tracked.
 */
function rewind(
  state: FollowState,
  epoch: number,
): { readonly state: FollowState; readonly isExact: boolean } {
  if (epoch >= state.epoch) {
    const [pending, ...deferred] = state.deferred;
    return { state: { ...state, pending, deferred }, isExact: true };
  }
  const lacksOnlyPending = state.pending !== undefined &&
    epoch === state.previousEpoch;
  if (lacksOnlyPending || state.history.length === 0) {
    return { state, isExact: lacksOnlyPending };
  }
  const positions = new Map<number, number>();
  let oldestEpoch = state.epoch;
  for (
    const { key, start, end, epoch: spanEpoch } of state.history.toReversed()
  ) {
    if (spanEpoch <= epoch) break;
    oldestEpoch = spanEpoch - (end - start);
    positions.set(key, start + Math.max(0, epoch - oldestEpoch));
  }
  const files = state.rotation.files.map((file) => ({
    ...file,
    rewindTo: positions.get(file.key) ?? file.rewindTo,
  }));
  const isTracked = (key: number) => files.some((file) => file.key === key);
  const rotation = { ...state.rotation, files };
  return {
    state: { ...state, rotation, pending: undefined, lastRecord: undefined },
    isExact: oldestEpoch <= epoch && [...positions.keys()].every(isTracked),
  };
}
