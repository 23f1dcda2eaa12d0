/**
 * Which requests of producers this node knows: those that are committed are in the
 * replicated table, all others here, from when they wait to be written. A repeated
 * request is answered from what is known, and never appended again.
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

export interface MarkedEntry {
  /** 0 until the entry is in the log. */
  readonly index: LogIndex;
  readonly term: Term;
  readonly logId: LogId;
  readonly baseOffset: number;
  readonly marks: readonly ProducerMark[];
}

/** A request that is not committed yet. */
interface OpenRequest {
  readonly entry: MarkedEntry;
  readonly mark: ProducerMark;
  /** Settles when it is decided; undefined where another node took the request. */
  readonly answer?: Promise<Accepted>;
}

interface AppendedRequest extends Accepted {
  readonly index: LogIndex;
  readonly term: Term;
}

export type ProducerAnswer =
  | { readonly kind: "new" }
  | { readonly kind: "queued"; readonly answer: Promise<Accepted> }
  | { readonly kind: "appended"; readonly request: AppendedRequest }
  | { readonly kind: "committed"; readonly accepted: Accepted }
  | { readonly kind: "refused"; readonly reason: ProglogError };

export const NEW: ProducerAnswer = { kind: "new" };

export class Producers {
  /** As of the last applied entry. */
  readonly #table: ProducerTable;
  /** In the order of their entries. */
  readonly #open = new Map<ProducerKey, OpenRequest[]>();

  constructor(table: ProducerTable) {
    this.#table = table;
  }

  check(producer: ProducerRequest, logId: LogId): ProducerAnswer {
    const { id, epoch = 0, sequence } = producer;
    const key = producerKey(logId, id);
    const open = this.#open.get(key);
    const last = open?.at(-1)?.mark;
    if (last !== undefined && epoch < last.epoch) {
      return fenced(producer, last.epoch);
    }
    if (last !== undefined && epoch === last.epoch) {
      const next = last.sequence + 1;
      if (sequence === next) return NEW;
      if (sequence > next) return outOfOrder(producer, next);
      const same = open?.find(({ mark }) =>
        mark.sequence === sequence && mark.epoch === epoch
      );
      if (same !== undefined) return answerTo(same);
    }
    const known = this.#table.check({ key, epoch, sequence });
    return known.kind === "new" ? NEW : answerFrom(known, producer);
  }

  /** An entry of another leader, or of before the start, is in the log now. */
  appended(entry: MarkedEntry): void {
    for (const mark of entry.marks) this.add({ entry, mark });
  }

  /** The last request; one of this node waits to be written. */
  add(request: OpenRequest): void {
    const { entry, mark } = request;
    const key = producerKey(entry.logId, mark.producerId);
    const open = this.#open.get(key);
    if (open === undefined) this.#open.set(key, [request]);
    else open.push(request);
  }

  /** An entry that waited is refused, or one of the log was cut off again. */
  dropped(entry: MarkedEntry): void {
    for (const { producerId } of entry.marks) {
      const key = producerKey(entry.logId, producerId);
      const open = this.#open.get(key) ?? [];
      const left = open.filter((request) => request.entry !== entry);
      if (left.length === 0) this.#open.delete(key);
      else this.#open.set(key, left);
    }
  }

  /** The first entry that was not yet committed is, and the table knows it. */
  committed(entry: MarkedEntry): void {
    for (const { producerId } of entry.marks) {
      const key = producerKey(entry.logId, producerId);
      const open = this.#open.get(key) ?? [];
      while (open[0]?.entry === entry) open.shift();
      if (open.length === 0) this.#open.delete(key);
    }
  }

  /** The log begins anew, with another table. */
  reset(): void {
    this.#open.clear();
  }
}

function answerTo({ entry, mark, answer }: OpenRequest): ProducerAnswer {
  const { index, term, baseOffset } = entry;
  if (index === 0 && answer !== undefined) return { kind: "queued", answer };
  const offset = baseOffset + mark.relativeOffset;
  const request = { index, term, offset, count: mark.count };
  return { kind: "appended", request };
}

function answerFrom(
  known: Exclude<SequenceCheck, { kind: "new" }>,
  producer: ProducerRequest,
): ProducerAnswer {
  switch (known.kind) {
    case "duplicate": {
      const { offset, count } = known;
      return { kind: "committed", accepted: { offset, count } };
    }
    case "forgotten":
      return {
        kind: "refused",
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
): ProducerAnswer {
  return {
    kind: "refused",
    reason: new ProglogError(
      "out_of_order",
      `Cannot append sequence ${sequence} of producer ${id}: ${expectedSequence} comes next`,
      { details: { expectedSequence } },
    ),
  };
}

function fenced(
  { id, epoch = 0 }: ProducerRequest,
  latest: number,
): ProducerAnswer {
  return {
    kind: "refused",
    reason: new ProglogError(
      "fenced",
      `Cannot append for producer ${id} in epoch ${epoch}: it has begun epoch ${latest}`,
      { details: { epoch: latest } },
    ),
  };
}
