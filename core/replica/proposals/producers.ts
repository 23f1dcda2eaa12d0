/**
 * Deduplicates the requests of idempotent producers. Committed requests are in
 * the replicated producer table; this file tracks those that are queued or
 * uncommitted. A retried request gets the result of the original and is never
 * appended twice.
 */
import type { Accepted, ProducerRequest } from "../../cluster/proposal.ts";
import type { ProducerMark } from "../../cluster/replicated_state.ts";
import {
  type ProducerKey,
  producerKey,
  type ProducerTable,
  type SequenceCheck,
} from "../../cluster/producer_table.ts";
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
export type ProducerCheck =
  | { readonly kind: "new" }
  | { readonly kind: "queued"; readonly result: Promise<Accepted> }
  | { readonly kind: "appended"; readonly request: AppendedRequest }
  | { readonly kind: "committed"; readonly accepted: Accepted }
  | { readonly kind: "rejected"; readonly reason: ProglogError };

/** The check result for a request that has not been seen before. */
export const NEW: ProducerCheck = { kind: "new" };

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

  /** Classifies a request by its producer's epoch and sequence number. */
  check(producer: ProducerRequest, logId: LogId): ProducerCheck {
    const { id, epoch = 0, sequence } = producer;
    const key = producerKey(logId, id);
    const pending = this.#pending.get(key);
    const last = pending?.at(-1)?.mark;
    if (last !== undefined && epoch < last.epoch) {
      return fenced(producer, last.epoch);
    }
    if (last !== undefined && epoch === last.epoch) {
      const next = last.sequence + 1;
      if (sequence === next) return NEW;
      if (sequence > next) return outOfOrder(producer, next);
      const same = pending?.find(({ mark }) =>
        mark.sequence === sequence && mark.epoch === epoch
      );
      if (same !== undefined) return toDuplicateResult(same);
    }
    const known = this.#table.check({ key, epoch, sequence });
    return known.kind === "new" ? NEW : fromTableCheck(known, producer);
  }

  /**
   * Registers the requests of an entry that was received from a leader or
   * recovered from disk.
   */
  appended(entry: MarkedEntry): void {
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
  dropped(entry: MarkedEntry): void {
    for (const { producerId } of entry.marks) {
      const key = producerKey(entry.logId, producerId);
      const pending = this.#pending.get(key) ?? [];
      const left = pending.filter((request) => request.entry !== entry);
      if (left.length === 0) this.#pending.delete(key);
      else this.#pending.set(key, left);
    }
  }

  /**
   * Removes the requests of the oldest uncommitted entry, which are now in the
   * producer table.
   */
  committed(entry: MarkedEntry): void {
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

function toDuplicateResult(
  { entry, mark, result }: PendingRequest,
): ProducerCheck {
  const { index, term, baseOffset } = entry;
  if (index === 0 && result !== undefined) return { kind: "queued", result };
  const offset = baseOffset + mark.relativeOffset;
  const request = { index, term, offset, count: mark.count };
  return { kind: "appended", request };
}

function fromTableCheck(
  known: Exclude<SequenceCheck, { kind: "new" }>,
  producer: ProducerRequest,
): ProducerCheck {
  switch (known.kind) {
    case "duplicate": {
      const { offset, count } = known;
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
      return outOfOrder(producer, known.expectedSequence);
    case "fenced":
      return fenced(producer, known.epoch);
  }
}

function outOfOrder(
  { id, sequence }: ProducerRequest,
  expectedSequence: number,
): ProducerCheck {
  return {
    kind: "rejected",
    reason: new ProglogError(
      "out_of_order",
      `Cannot append sequence ${sequence} of producer ${id}: expected sequence ${expectedSequence}`,
      { details: { expectedSequence } },
    ),
  };
}

function fenced(
  { id, epoch = 0 }: ProducerRequest,
  latest: number,
): ProducerCheck {
  return {
    kind: "rejected",
    reason: new ProglogError(
      "fenced",
      `Cannot append for producer ${id} in epoch ${epoch}: it was fenced by epoch ${latest}`,
      { details: { epoch: latest } },
    ),
  };
}
