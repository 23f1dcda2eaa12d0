/**
 * Appends records at given offsets to a log with gaps, for a copy or a restore.
 * Each run of consecutive offsets becomes one entry. Every run expects the end
 * of the previous one, so a failure leaves a prefix of the records in the log.
 */
import type { Accepted, Proposal } from "../../../core/cluster/proposal.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { APPEND_RUNS_MAX } from "../../../core/limits.ts";
import {
  type OffsetRun,
  toRuns,
} from "../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import type { ServedLog } from "../replica.ts";

/** A proposal that applies only at a certain end of its log. */
export type RunProposal = Proposal & {
  readonly expectedOffset: number;
  readonly skipCount: number;
};

/** Splits validated records into one proposal per run. `from` is the log's end. */
export function toRunProposals(
  records: Uint8Array,
  { from, runs }: {
    readonly from: number;
    readonly runs: readonly (OffsetRun & { readonly appendTimeMs?: number })[];
  },
): RunProposal[] {
  let expectedOffset = from;
  let position = 0;
  return runs.map((run) => {
    const end = skipRecords(records, position, run.count);
    const runRecords = records.subarray(position, end);
    const proposal = { ...run, records: runRecords, expectedOffset };
    position = end;
    expectedOffset += run.skipCount + run.count;
    return proposal;
  });
}

/**
 * Appends the records of a proposal at its expected offset plus their deltas.
 * If only some of them are appended, it throws `outcome_unknown`.
 */
export async function appendSparse(
  log: ServedLog,
  proposal: Proposal,
  offsetDeltas: readonly number[],
): Promise<Accepted> {
  const { records, count, expectedOffset: from } = proposal;
  if (from === undefined || proposal.producer !== undefined) {
    throw invalidDeltasError("set expect_next_offset, and no producer_id");
  }
  const runs = toRuns(offsetDeltas);
  if (offsetDeltas.length !== count || runs.some((run) => run.skipCount < 0)) {
    throw invalidDeltasError("give one delta per record, in ascending order");
  }
  if (runs.length > APPEND_RUNS_MAX) {
    throw new ProglogError(
      "too_large",
      `Cannot append ${runs.length} runs of consecutive offsets at once: the limit is ${APPEND_RUNS_MAX}`,
    );
  }
  if (!log.mayHaveGaps) throw invalidDeltasError("the topic is not compacted");
  const proposals = toRunProposals(records, { from, runs });
  const results = await Promise.allSettled(proposeInOrder(log, proposals));
  const [first] = results;
  if (first?.status === "rejected") throw first.reason;
  const appended = results.filter(({ status }) => status === "fulfilled");
  if (appended.length === runs.length) {
    return { offset: from + offsetDeltas[0]!, count };
  }
  const failure = results.find((result) => result.status === "rejected");
  if (failure && !isProglogError(failure.reason)) throw failure.reason;
  throw new ProglogError(
    "outcome_unknown",
    `Cannot append all records: ${appended.length} of ${runs.length} runs are known to be appended`,
    { outcome: "unknown", cause: failure?.reason },
  );
}

/**
 * Queues proposals in one step, so that they share a disk sync and no other
 * append comes between them. It stops at the first one that is not queued,
 * because a later one might match the end of the log by coincidence.
 */
export function proposeInOrder(
  log: ServedLog,
  proposals: readonly RunProposal[],
): Promise<Accepted>[] {
  const results: Promise<Accepted>[] = [];
  let queuedCount = 0;
  const onQueued = (): void => void (queuedCount += 1);
  for (const proposal of proposals) {
    results.push(log.propose({ ...proposal, onQueued }));
    if (queuedCount < results.length) break;
  }
  return results;
}

function invalidDeltasError(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot append records with offset_deltas: ${reason}`,
  );
}
