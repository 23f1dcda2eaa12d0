/**
 * Imports the record batches of another Kafka cluster at their offsets. Every run of
 * consecutive offsets expects the end of the previous one, so a failure leaves a prefix.
 */
import type { Logs } from "../../../core/cluster/logs/logs.ts";
import { isRetentionPaused } from "../../../core/cluster/logs/retention_pause.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { APPEND_RUNS_MAX, PROPOSAL_BYTES_MAX } from "../../../core/limits.ts";
import { EMPTY_RECORD } from "../../../core/pack/abort_marker.ts";
import type { Trace } from "../../../core/trace.ts";
import {
  decodeImportedBatch,
  splitBatches,
} from "../../protocol/kafka/records/decode_import.ts";
import { getLogId } from "../logs/live_logs.ts";
import type { ServedLog } from "../replica.ts";
import type { Dispatcher } from "../requests/dispatcher.ts";
import type { Call, ProduceRequest, ProduceResponse } from "../types.ts";
import { admitAppend, requiresKeys } from "./admit_append.ts";
import { cancelledError } from "./produce.ts";
import {
  proposeInOrder,
  type RunProposal,
  toRunProposals,
} from "./sparse_append.ts";

/** The size of the records from which an import waits for their commit. */
const PENDING_BYTES_MAX = 1024 * 1024;

/** An import into a log that the caller may append to. */
interface Import extends ProduceRequest {
  readonly call: Call;
  readonly target: ServedLog;
  readonly trace: Trace | undefined;
}

/** Runs an import on the leader. The response has the offset that it has reached. */
export async function importBatches(
  dispatcher: Dispatcher,
  request: Import,
): Promise<ProduceResponse> {
  const { call, target, trace, records, kafkaImport } = request;
  const from = request.expectNextOffset;
  const { guard, replica } = dispatcher.node.raftGroup;
  const logId = getLogId(target);
  // An import can make records expire, so it needs the permission of a trim.
  guard.authorize(call.peer, replica.logs.name(logId) ?? "", "delete");
  if (from === undefined || records.length > 0) {
    const message = "Cannot import: set expect_next_offset, and no records";
    throw new ProglogError("invalid_argument", message);
  }
  let end = from;
  try {
    for await (const runs of decodeRuns(dispatcher, request, from)) {
      if (call.isClosed) throw cancelledError();
      if (kafkaImport!.expectPause) checkPause(replica.logs, logId);
      const append = { logId, records, isSparseCopy: true };
      const error = admitAppend(replica, append);
      if (error !== undefined) throw error;
      if (trace !== undefined && end === from) runs[0] = { ...runs[0]!, trace };
      const results = proposeInOrder(target, runs);
      for (const result of await Promise.allSettled(results)) {
        if (result.status === "rejected") throw result.reason;
        end = result.value.offset + result.value.count;
      }
    }
  } catch (error) {
    // After a prefix, "not done" would be wrong. The caller's next request gets the error.
    const isNotDone = isProglogError(error) && outcomeOf(error) === "not_done";
    if (end === from || !isNotDone) throw error;
  }
  return { offset: end, count: 0 };
}

/** Throws `conflict` unless the retention of a log is paused. */
function checkPause(logs: Pick<Logs, "settings">, logId: LogId): void {
  if (isRetentionPaused(logs, logId)) return;
  const message = "Cannot import: the retention of the topic is not paused";
  throw new ProglogError("conflict", message);
}

/** Yields the proposals of an import in groups of bounded size. */
async function* decodeRuns(
  { node: { raftGroup }, quota }: Dispatcher,
  { call, target, kafkaImport }: Import,
  from: number,
): AsyncGenerator<RunProposal[]> {
  const { replica, timeSlicer, clock } = raftGroup;
  const { batches, nextOffset: end } = kafkaImport!;
  const settings = replica.topics.findByLog(getLogId(target))?.topic.settings;
  if (settings === undefined) {
    throw new ProglogError("not_found", "The topic was deleted");
  }
  const isCompacted = requiresKeys(replica, getLogId(target));
  const pending: RunProposal[] = [];
  let pendingBytes = 0;
  for (const bytes of splitBatches(batches)) {
    while (timeSlicer.isSpent("transcode")) {
      await timeSlicer.nextTurn("transcode");
    }
    const budget = { remainingBytes: PROPOSAL_BYTES_MAX };
    const batch = decodeImportedBatch(bytes, {
      from,
      end,
      budget,
      nowMs: clock.wallMs(),
      recordBytesMax: raftGroup.getBatchRecordBytesMax(settings, bytes.length),
      mayStayCompressed: () => settings.keepsCompression,
      keepsUncompressed: settings.keepsCompression && !isCompacted,
    });
    const decompressedBytes = PROPOSAL_BYTES_MAX - budget.remainingBytes;
    timeSlicer.charge("transcode", bytes.length + decompressedBytes);
    quota.chargeExpansion(call.peer, decompressedBytes - bytes.length);
    if (batch === undefined) continue;
    const { records, runs, expansionBytes, originalTimeMs } = batch;
    const imported = { originalTimeMs, isPlaceholder: false };
    const proposals = expansionBytes === undefined
      ? toRunProposals(records, { from, runs })
      : [{ ...runs[0]!, records, expansionBytes, expectedOffset: from }];
    for (const proposal of proposals) {
      from += proposal.skipCount + proposal.count;
      pendingBytes += proposal.records.length;
      const count = pending.push({ ...proposal, imported, isImmutable: true });
      if (count < APPEND_RUNS_MAX && pendingBytes < PENDING_BYTES_MAX) continue;
      yield pending.splice(0);
      pendingBytes = 0;
    }
  }
  if (from < end) {
    // A gap has the earliest time, so that it delays the expiry of no later record.
    // At the start of a log, retention would then remove it and move the start.
    const originalTimeMs = from > target.lowestOffset ? 1 : 0;
    const imported = { originalTimeMs, isPlaceholder: true };
    const gap = { expectedOffset: from, skipCount: end - 1 - from };
    pending.push({ ...gap, records: EMPTY_RECORD, count: 1, imported });
  }
  if (pending.length > 0) yield pending;
}
