/**
 * Imports the record batches of another Kafka cluster at their offsets. Every run of
 * consecutive offsets expects the end of the previous one, so a failure leaves a prefix
 * in the log. core/log/record/import_marker.ts describes the resulting entries.
 */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
} from "../../../core/errors.ts";
import { APPEND_RUNS_MAX, PROPOSAL_BYTES_MAX } from "../../../core/limits.ts";
import { toCallerError } from "../../../core/outcomes.ts";
import { EMPTY_RECORD } from "../../../core/pack/abort_marker.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import type { Trace } from "../../../core/trace.ts";
import {
  decodeImportedBatch,
  type ImportedBatch,
  splitBatches,
} from "../../protocol/kafka/records/decode_import.ts";
import { parseLogName } from "../access/guard.ts";
import { leaderBarrier } from "../barriers.ts";
import { getLogId } from "../logs/live_logs.ts";
import {
  confirmAccess,
  findLogAfterBarrier,
  wrongLogIdError,
} from "../logs/log_lookup.ts";
import type { ServedLog } from "../replica.ts";
import type { Dispatcher } from "../requests/dispatcher.ts";
import { raiseForRequest } from "../requests/level_raise.ts";
import type { Call, ProduceRequest, ProduceResponse } from "../types.ts";
import { admitAppend, requiresKeys } from "./admit_append.ts";
import { cancelledError, type ProduceTask } from "./produce.ts";
import {
  proposeInOrder,
  type RunProposal,
  toRunProposals,
} from "./sparse_append.ts";

/** The size of the records from which an import waits for their commit. */
const PENDING_BYTES_MAX = 1024 * 1024;

/**
 * Authorizes an import and returns its task. An import can make records expire, so it
 * needs the permission of a trim in addition to that of an append.
 */
export function authorizeImport(
  dispatcher: Dispatcher,
  call: Call,
  request: ProduceRequest,
): ProduceTask {
  const { guard, raftGroup } = dispatcher.node;
  const log = parseLogName(request.log);
  guard.authorize(call.peer, log, "produce");
  guard.authorize(call.peer, log, "delete");
  const execute = (trace?: Trace): Promise<ProduceResponse> =>
    raftGroup.producePauses.run(
      log,
      () => importBatches(dispatcher, call, { ...request, log }, trace),
    );
  return { raftGroup, log, request, isRepeatable: "no", execute };
}

/** Runs an import on the leader. The response has the offset that it has reached. */
async function importBatches(
  dispatcher: Dispatcher,
  call: Call,
  request: ProduceRequest,
  trace: Trace | undefined,
): Promise<ProduceResponse> {
  const { raftGroup } = dispatcher.node;
  const { log: name, expectLogId, expectNextOffset: from = Infinity } = request;
  let end = from;
  try {
    const { records, producerId, offsetDeltas, kafkaImport } = request;
    const isPlain = !records.length && !producerId && !offsetDeltas;
    if (!isPlain || kafkaImport!.nextOffset <= from) throw malformedError();
    const { replica } = raftGroup;
    if (replica.logs.findId(name) !== expectLogId) {
      await leaderBarrier(raftGroup, call);
    }
    const access = { name, action: "produce" } as const;
    const log = await findLogAfterBarrier(raftGroup, access, call);
    const logId = getLogId(log);
    if ((expectLogId ?? logId) !== logId) {
      throw wrongLogIdError(name, expectLogId!);
    }
    confirmAccess(raftGroup, { name, action: "delete" }, call.peer);
    await raiseForRequest({ replica, call }, FEATURES.imports);
    for await (const runs of decodeRuns(dispatcher, call, log, request)) {
      if (call.isClosed) throw cancelledError();
      // A compacted topic may have records without a key from before its compaction.
      const append = { logId, records, isSparseCopy: true };
      const error = admitAppend(replica, append);
      if (error !== undefined) throw error;
      if (trace !== undefined && end === from) runs[0] = { ...runs[0]!, trace };
      for (
        const result of await Promise.allSettled(proposeInOrder(log, runs))
      ) {
        if (result.status === "rejected") throw result.reason;
        end = result.value.offset + result.value.count;
      }
    }
  } catch (error) {
    if (!isProglogError(error)) throw error;
    // After a prefix, an error that says "not done" would be wrong. The caller
    // continues at the end of the prefix, and gets the error then.
    const isPartial = end > from && outcomeOf(error) === "not_done";
    if (!isPartial) throw toCallerError(error, "no");
  }
  trace?.annotate({ fields: { "proglog.log": name, "proglog.offset": from } });
  return { offset: end, count: 0 };
}

/** Yields the proposals of an import in groups of bounded size. */
async function* decodeRuns(
  { node: { raftGroup }, quota }: Dispatcher,
  call: Call,
  log: ServedLog,
  { log: name, kafkaImport, expectNextOffset }: ProduceRequest,
): AsyncGenerator<RunProposal[]> {
  const { replica, timeSlicer, clock } = raftGroup;
  const { batches, nextOffset } = kafkaImport!;
  const logId = getLogId(log);
  let [from, pendingBytes] = [expectNextOffset!, 0];
  const pending: RunProposal[] = [];
  for (const bytes of splitBatches(batches)) {
    for (let turn; (turn = timeSlicer.deferIfDue("transcode"));) {
      await turn.cold;
    }
    const settings = replica.topics.findByLog(logId)?.topic.settings;
    if (settings === undefined) throw wrongLogIdError(name, logId);
    const needsKeys = requiresKeys(replica, logId);
    const budget = { remainingBytes: PROPOSAL_BYTES_MAX };
    const batch = decodeImportedBatch(bytes, { from, end: nextOffset }, {
      budget,
      recordBytesMax: raftGroup.getBatchRecordBytesMax(settings, bytes.length),
      mayStayCompressed: () => settings.keepsCompression,
      keepsUncompressed: settings.keepsCompression && !needsKeys,
    });
    const decompressedBytes = PROPOSAL_BYTES_MAX - budget.remainingBytes;
    timeSlicer.charge("transcode", bytes.length + decompressedBytes);
    quota.chargeExpansion(call.peer, decompressedBytes - bytes.length);
    if (batch === undefined) continue;
    const { records, runs, expansionBytes } = batch;
    const originalTimeMs = getOriginalTimeMs(batch, clock.wallMs());
    const imported = { originalTimeMs, isPlaceholder: false };
    const proposals = expansionBytes === undefined
      ? toRunProposals(records, { from, runs })
      : [{ ...runs[0]!, records, expansionBytes, expectedOffset: from }];
    for (const proposal of proposals) {
      pending.push({ ...proposal, imported, isImmutable: true });
      from += proposal.skipCount + proposal.count;
      pendingBytes += proposal.records.length;
      const isFull = pending.length === APPEND_RUNS_MAX;
      if (!isFull && pendingBytes < PENDING_BYTES_MAX) continue;
      yield pending.splice(0);
      pendingBytes = 0;
    }
  }
  if (from < nextOffset) {
    // A gap must not delay the expiry of later records, so it has the earliest time.
    // At the start of a log, retention would then remove it, and move the start.
    const originalTimeMs = from > log.lowestOffset ? 1 : 0;
    pending.push({
      records: EMPTY_RECORD,
      count: 1,
      expectedOffset: from,
      skipCount: nextOffset - 1 - from,
      imported: { originalTimeMs, isPlaceholder: true },
    });
  }
  if (pending.length > 0) yield pending;
}

/** Returns the time from which the records of a batch age, or 0 for the present. */
function getOriginalTimeMs(
  { timeMaxMs, hasAppendTime }: ImportedBatch,
  nowMs: number,
): number {
  if (timeMaxMs <= 0 || !Number.isSafeInteger(timeMaxMs)) return 0;
  // This time is also the timestamp of the records, so it must be exact.
  if (hasAppendTime) return timeMaxMs;
  // Rounding lets small batches share an entry.
  const timeMs = Math.ceil(timeMaxMs / SECOND_MS) * SECOND_MS;
  return timeMs < nowMs ? timeMs : 0;
}

function malformedError(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot import batches: set expect_next_offset below next_offset, and no records, offset_deltas or producer_id",
  );
}
