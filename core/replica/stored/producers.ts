/**
 * Deduplicates the requests of idempotent producers. Committed requests are in
 * the replicated producer table; this file tracks those that are queued or
 * uncommitted. A retried request gets the result of the original and is never
 * appended twice.
 */
import type { Accepted, ProducerRequest } from "../../cluster/proposal.ts";
import type { ProducerMark } from "../../cluster/replicated_state.ts";
import {
  type ProducerHistory,
  type ProducerKey,
  producerKey,
  type ProducerTable,
  type SequenceCheck,
} from "../../cluster/producers/producer_table.ts";
import { ProglogError } from "../../errors.ts";
import type { LogId, LogIndex, Term } from "../../ids.ts";

/**
 * An entry with the sequence numbers (marks) of the producer requests that it
 * contains.
 */
export interface MarkedEntry {
  /** The entry's index, or 0 while it is still queued. */
  readonly index: LogIndex;
  readonly term: Term;
  readonly logId: LogId;
  readonly baseOffset: number;
  readonly marks: readonly ProducerMark[];
}

/** A producer request that is not committed yet. */
interface PendingRequest {
  readonly entry: MarkedEntry;
  readonly mark: ProducerMark;
  /**
   * The request's result, or undefined if another node accepted the request.
   */
  readonly result?: Promise<Accepted>;
}

interface AppendedRequest extends Accepted {
  readonly index: LogIndex;
  readonly term: Term;
}

/**
 * The result of a sequence check: the request is new, duplicates a queued,
 * appended or committed request, or is rejected.
 */
export type ProducerCheckResult =
  | { readonly kind: "new" }
  | { readonly kind: "queued"; readonly result: Promise<Accepted> }
  | { readonly kind: "appended"; readonly request: AppendedRequest }
  | { readonly kind: "committed"; readonly accepted: Accepted }
  | { readonly kind: "rejected"; readonly reason: ProglogError };

/** The check result for a request that has not been seen before. */
export const NEW_REQUEST: ProducerCheckResult = { kind: "new" };

/** The number of distinct sequence numbers of a producer that counts records. */
const RECORD_SEQUENCE_COUNT = 2 ** 31;

/**
 * Checks producer sequence numbers against committed and uncommitted requests.
 */
export class Producers {
  /** The committed requests, as of the last applied entry. */
  readonly #table: ProducerTable;
  /** The uncommitted requests of each producer, in log order. */
  readonly #pending = new Map<ProducerKey, PendingRequest[]>();

  constructor(table: ProducerTable) {
    this.#table = table;
  }

  /** Counts the queued and uncommitted requests of a producer in a log. */
  countPending(logId: LogId, producerId: bigint): number {
    return this.#pending.get(producerKey(logId, producerId))?.length ?? 0;
  }

  /** Classifies a request by its producer's epoch and sequence number. */
  check(producer: ProducerRequest, logId: LogId): ProducerCheckResult {
    const { id, epoch = 0, sequence } = producer;
    const key = producerKey(logId, id);
    const pending = this.#pending.get(key);
    const lastMark = pending?.at(-1)?.mark;
    if (lastMark !== undefined && epoch < lastMark.epoch) {
      return rejectFenced(producer, lastMark.epoch);
    }
    if (lastMark !== undefined && epoch === lastMark.epoch) {
      const nextSequence = lastMark.sequence + 1;
      if (sequence === nextSequence) return NEW_REQUEST;
      if (sequence > nextSequence) {
        return rejectOutOfOrder(producer, nextSequence);
      }
      const original = pending?.find(({ mark }) =>
        mark.sequence === sequence && mark.epoch === epoch
      );
      if (original !== undefined) return toDuplicateResult(original);
    }
    const tableCheck = this.#table.check({ key, epoch, sequence });
    return tableCheck.kind === "new"
      ? NEW_REQUEST
      : fromTableCheck(tableCheck, producer);
  }

  /** Rejects a request if its producer has started a later epoch. */
  checkEpoch(
    producer: Pick<ProducerRequest, "id" | "epoch">,
    logId: LogId,
  ): ProducerCheckResult {
    const key = producerKey(logId, producer.id);
    const latest = this.#pending.get(key)?.at(-1)?.mark ??
      this.#table.find(key);
    return latest !== undefined && (producer.epoch ?? 0) < latest.epoch
      ? rejectFenced(producer, latest.epoch)
      : NEW_REQUEST;
  }

  /**
   * Like `check`, for a request of `count` records whose producer numbers its
   * records. `lastDeletionMs` is the time at which a topic was last deleted.
   */
  checkRecordSequence(
    producer: ProducerRequest,
    { logId, count, lastDeletionMs }: {
      readonly logId: LogId;
      readonly count: number;
      readonly lastDeletionMs: number;
    },
  ): ProducerCheckResult {
    const { id, epoch = 0, sequence, countsRecords } = producer;
    const key = producerKey(logId, id);
    const pending = this.#pending.get(key);
    const lastMark = pending?.at(-1)?.mark;
    const committed = this.#table.find(key);
    const latestEpoch = lastMark?.epoch ?? committed?.epoch;
    if (latestEpoch !== undefined && epoch < latestEpoch) {
      return rejectFenced(producer, latestEpoch);
    }
    const last = lastMark ?? committed?.recentRequests.at(-1);
    if (last === undefined || epoch !== latestEpoch) {
      if (sequence === 1) return NEW_REQUEST;
      const mayBeForgotten = last === undefined &&
        (countsRecords?.issuedAtMs ?? Infinity) <=
          Math.max(lastDeletionMs, this.#table.evictedUntilMs);
      return mayBeForgotten ? NEW_REQUEST : rejectOutOfOrder(producer, 1);
    }
    const next = (last.sequence - 1 + last.count) % RECORD_SEQUENCE_COUNT + 1;
    if (sequence === next) return NEW_REQUEST;
    const inFlight = pending?.findLast(({ mark }) =>
      mark.epoch === epoch && mark.sequence === sequence && mark.count === count
    );
    if (inFlight !== undefined) return toDuplicateResult(inFlight);
    const request = { epoch, sequence, count };
    return findCommitted(committed, request) ??
      rejectOutOfOrder(producer, next);
  }

  /**
   * Registers the requests of an entry that was received from a leader or
   * recovered from disk.
   */
  addEntry(entry: MarkedEntry): void {
    for (const mark of entry.marks) this.add({ entry, mark });
  }

  /** Registers a producer's newest request. */
  add(request: PendingRequest): void {
    const { entry, mark } = request;
    const key = producerKey(entry.logId, mark.producerId);
    const pending = this.#pending.get(key);
    if (pending === undefined) this.#pending.set(key, [request]);
    else pending.push(request);
  }

  /**
   * Removes the requests of an entry that was rejected while queued or
   * truncated from the log.
   */
  removeDropped(entry: MarkedEntry): void {
    for (const { producerId } of entry.marks) {
      const key = producerKey(entry.logId, producerId);
      const pending = this.#pending.get(key) ?? [];
      const remaining = pending.filter((request) => request.entry !== entry);
      if (remaining.length === 0) this.#pending.delete(key);
      else this.#pending.set(key, remaining);
    }
  }

  /**
   * Removes the requests of the oldest uncommitted entry, which are now in the
   * producer table.
   */
  removeCommitted(entry: MarkedEntry): void {
    for (const { producerId } of entry.marks) {
      const key = producerKey(entry.logId, producerId);
      const pending = this.#pending.get(key) ?? [];
      while (pending[0]?.entry === entry) pending.shift();
      if (pending.length === 0) this.#pending.delete(key);
    }
  }

  /** Removes all requests, after a snapshot was installed. */
  reset(): void {
    this.#pending.clear();
  }
}

/** Returns the result of a request that counts records, if a history has it. */
function findCommitted(
  history: ProducerHistory | undefined,
  { epoch, sequence, count }: Pick<
    ProducerMark,
    "epoch" | "sequence" | "count"
  >,
): ProducerCheckResult | undefined {
  if (history?.epoch !== epoch) return undefined;
  const original = history.recentRequests.findLast((other) =>
    other.sequence === sequence && other.count === count
  );
  return original &&
    { kind: "committed", accepted: { offset: original.offset, count } };
}

function toDuplicateResult(
  { entry, mark, result }: PendingRequest,
): ProducerCheckResult {
  const { index, term, baseOffset } = entry;
  if (index === 0 && result !== undefined) return { kind: "queued", result };
  const offset = baseOffset + mark.relativeOffset;
  const request = { index, term, offset, count: mark.count };
  return { kind: "appended", request };
}

function fromTableCheck(
  tableCheck: Exclude<SequenceCheck, { kind: "new" }>,
  producer: ProducerRequest,
): ProducerCheckResult {
  switch (tableCheck.kind) {
    case "duplicate": {
      const { offset, count } = tableCheck;
      return { kind: "committed", accepted: { offset, count } };
    }
    case "forgotten":
      return {
        kind: "rejected",
        reason: new ProglogError(
          "already_exists",
          `Sequence ${producer.sequence} of producer ${producer.id} was appended too long ago to know its offset`,
        ),
      };
    case "gap":
      return rejectOutOfOrder(producer, tableCheck.expectedSequence);
    case "fenced":
      return rejectFenced(producer, tableCheck.epoch);
  }
}

function rejectOutOfOrder(
  { id, sequence }: ProducerRequest,
  expectedSequence: number,
): ProducerCheckResult {
  return {
    kind: "rejected",
    reason: new ProglogError(
      "out_of_order",
      `Cannot append sequence ${sequence} of producer ${id}: expected sequence ${expectedSequence}`,
      { details: { expectedSequence } },
    ),
  };
}

function rejectFenced(
  { id, epoch = 0 }: Pick<ProducerRequest, "id" | "epoch">,
  latestEpoch: number,
): ProducerCheckResult {
  return {
    kind: "rejected",
    reason: new ProglogError(
      "fenced",
      `Cannot append for producer ${id} in epoch ${epoch}: it was fenced by epoch ${latestEpoch}`,
      { details: { epoch: latestEpoch } },
    ),
  };
}
