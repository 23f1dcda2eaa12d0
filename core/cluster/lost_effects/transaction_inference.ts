/**
 * Infers the lost commands of Kafka transactions. The leader proposes a producer's
 * request only if its epoch is current, and its batch only if the transaction includes
 * the log. A state that would reject either therefore lacks a command.
 */
import type { LogId } from "../../ids.ts";
import { quoteName } from "../../names.ts";
import type { CommittedEntry } from "../replicated_state.ts";
import type { SectionSet } from "../section_set.ts";
import {
  type TransactionCommand,
  tryDecodeTransactionCommand,
} from "../transactions/commands.ts";
import { isExpiredEpoch, isSameEpoch } from "../transactions/transactions.ts";
import type { ProducerEpoch } from "../transactions/types.ts";
import type { Correction, Evidence, LostRange } from "./evidence.ts";
import { describeLog } from "../logs/log_descriptions.ts";

/** The inference during one replay of the entries that follow a lost range. */
export class TransactionInference {
  readonly #evidence: Evidence;
  readonly #lost: LostRange;
  /** The IDs that have since ended a transaction, and need no more corrections. */
  #confirmed = new Set<string>();
  /** The IDs whose transaction at the time of the loss is over. */
  #superseded = new Set<string>();
  /** The producer IDs that the `init` commands of this replay have offered. */
  readonly #offeredIds = new Set<bigint>();

  constructor(evidence: Evidence, lost: LostRange) {
    this.#evidence = evidence;
    this.#lost = lost;
  }

  /** Returns the inference for a replay that starts where this one has ended. */
  fork(): TransactionInference {
    const copy = new TransactionInference(this.#evidence, this.#lost);
    copy.#confirmed = new Set(this.#confirmed);
    copy.#superseded = new Set(this.#superseded);
    return copy;
  }

  /** Yields the corrections that an entry needs. The caller must apply each at once. */
  *infer(sections: SectionSet, entry: CommittedEntry): Generator<Correction> {
    const command = entry.command && tryDecodeTransactionCommand(entry.command);
    if (command !== undefined) {
      yield* this.#inferFromCommand(sections, command, entry);
    }
    const { logId, marks, isCarried } = entry;
    if (isCarried || sections.logs.name(logId) === undefined) return;
    for (const mark of marks) {
      const id = sections.transactions.findByProducer(mark.producerId)?.id ??
        this.#evidence.findId(mark.producerId);
      if (id === undefined || this.#confirmed.has(id)) continue;
      yield* this.#inferProducerId(sections, id, mark.producerId);
      yield* inferEpoch(sections, id, mark);
      yield* this.#inferAbort(sections, id, mark);
      yield* this.#inferOpen(sections, { ...mark, id, logId }, entry);
    }
  }

  *#inferFromCommand(
    sections: SectionSet,
    command: TransactionCommand,
    entry: CommittedEntry,
  ): Generator<Correction> {
    if (!("id" in command) || this.#confirmed.has(command.id)) return;
    const { id } = command;
    if (command.kind === "init") {
      const { current, newProducerId } = command;
      if (current !== undefined) yield* inferEpoch(sections, id, current);
      this.#offeredIds.add(newProducerId);
      const known = sections.transactions.get(id);
      const isStale = current && known && !isSameEpoch(known, current);
      if (!isStale) this.#superseded.add(id);
    } else if (command.kind === "expire") {
      yield* this.#inferOpenedIndex(sections, command, entry);
      this.#superseded.add(id);
    } else {
      yield* this.#inferProducerId(sections, id, command.producerId);
      yield* inferEpoch(sections, id, command);
      if (command.kind !== "end") {
        yield* this.#inferAbort(sections, id, command);
      }
      if (command.kind === "offsets") {
        yield* this.#inferOpen(sections, command, entry);
      }
      if (command.kind === "end") this.#confirmed.add(id);
    }
  }

  /** Infers the `init` that issued a producer ID, or the eviction that preceded it. */
  *#inferProducerId(
    { transactions }: SectionSet,
    id: string,
    producerId: bigint,
  ): Generator<Correction> {
    if (transactions.findByProducer(producerId, id) !== undefined) return;
    const owner = this.#evidence.findOwner(id) ?? transactions.get(id)?.owner ??
      "";
    yield {
      subject: describe(id),
      apply: ({ transactions }) =>
        transactions.overwrite(id, { owner, producerId, epoch: 0 }),
      ...(this.#offeredIds.has(producerId) &&
        {
          applyAtStart: ({ transactions }) =>
            transactions.overwrite(id, undefined),
        }),
    };
  }

  /** Infers the `end` that made the epoch of an expired transaction valid again. */
  *#inferAbort(
    { transactions }: SectionSet,
    id: string,
    { producerId, epoch }: ProducerEpoch,
  ): Generator<Correction> {
    const known = transactions.get(id);
    if (known === undefined || this.#superseded.has(id)) return;
    if (!isExpiredEpoch(known, { producerId, epoch })) return;
    const { owner } = known;
    yield {
      subject: describe(id),
      apply: ({ transactions }) =>
        transactions.overwrite(id, { owner, producerId, epoch }),
    };
  }

  /** Infers the `add` that opened a transaction, or added a log to it. */
  *#inferOpen(
    { transactions, logs, topics }: SectionSet,
    request: ProducerEpoch & { readonly id: string; readonly logId?: LogId },
    { appendTimeMs }: CommittedEntry,
  ): Generator<Correction> {
    const { id, logId } = request;
    const transaction = transactions.get(id);
    if (
      !transaction || !isSameEpoch(transaction, request) ||
      this.#superseded.has(id)
    ) return;
    if (
      logId === undefined
        ? transaction.state === "open"
        : transaction.ranges.has(logId)
    ) return;
    const logIds = logId === undefined ? [] : [logId];
    const index = transaction.openedIndex || this.#lost.firstIndex;
    yield {
      subject: logId === undefined
        ? describe(id)
        : `${describe(id)} in ${describeLog({ logs, topics }, logId)}`,
      apply: ({ transactions }) =>
        transactions.reopen(id, logIds, { index, appendTimeMs }),
    };
  }

  /** Infers the entry that opened a transaction, so that its `expire` applies. */
  *#inferOpenedIndex(
    { transactions }: SectionSet,
    { id, openedIndex: index }: Extract<TransactionCommand, { kind: "expire" }>,
    { appendTimeMs }: CommittedEntry,
  ): Generator<Correction> {
    if (this.#superseded.has(id) || index < this.#lost.firstIndex) return;
    if ((transactions.get(id)?.openedIndex ?? index) === index) return;
    yield {
      subject: describe(id),
      apply: ({ transactions }) =>
        transactions.reopen(id, [], { index, appendTimeMs }),
    };
  }
}

/** Infers the commands that raised an epoch. Intact ones may have raised it further. */
function* inferEpoch(
  { transactions }: SectionSet,
  id: string,
  { producerId, epoch }: ProducerEpoch,
): Generator<Correction> {
  const known = transactions.get(id);
  if (known?.producerId !== producerId || known.epoch >= epoch) return;
  const lostCount = epoch - known.epoch;
  yield {
    subject: describe(id),
    apply: ({ transactions }) => {
      const before = transactions.get(id);
      if (before === undefined) return;
      transactions.overwrite(id, {
        ...before,
        epoch: before.epoch + lostCount,
      });
    },
  };
}

function describe(id: string): string {
  return `the transactional ID ${quoteName(id)}`;
}
