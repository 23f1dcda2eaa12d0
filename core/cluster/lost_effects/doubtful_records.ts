/**
 * Finds the records of producers whose `init` command may be lost. A stored batch does
 * not show whether it is transactional, so they are the records of every producer
 * that has no transactional ID, and whose ID was issued at the time of the loss.
 */
import type { LogId, LogIndex } from "../../ids.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import { getIssueTimeMs, PUBLISHER_ID } from "../producers/producer_ids.ts";
import type { CommittedEntry } from "../replicated_state.ts";
import type { Sections } from "../sections.ts";
import { tryDecodeTransactionCommand } from "../transactions/commands.ts";
import { describeLog } from "../logs/log_descriptions.ts";

/** The tolerance for the issue time of an ID, which a recovery fence postdates. */
const ISSUE_TIME_MARGIN_MS = 2 * MINUTE_MS;

/** The append times of the intact entries before and after the lost ones. */
export interface LossPeriod {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The description of some doubtful records, and the last entry that has one. */
export interface DoubtfulRange {
  readonly subject: string;
  readonly index: LogIndex;
}

/** The offsets that enclose the doubtful records of each log. */
type Spans = Map<
  LogId,
  { readonly from: number; readonly end: number; readonly index: LogIndex }
>;

/** The doubtful records of one replay of the entries that follow a lost range. */
export class DoubtfulRecords {
  readonly #period: LossPeriod;
  readonly #spans: Spans = new Map();
  /** The spans at the last expiry of a transaction whose ID is unknown. */
  #expiredSpans: Spans = new Map();

  constructor(period: LossPeriod) {
    this.#period = period;
  }

  /** Accounts for the next entry, before it is applied. */
  add({ transactions }: Sections, entry: CommittedEntry): void {
    const { logId, index, baseOffset, marks, isCarried } = entry;
    const command = entry.command && tryDecodeTransactionCommand(entry.command);
    // The leader expires only an open transaction, so the `init` of an unknown ID is
    // lost. Some doubtful records up to here were aborted, and a replay would show them.
    if (command?.kind === "expire" && !transactions.get(command.id)) {
      this.#expiredSpans = new Map(this.#spans);
    }
    if (isCarried) return;
    for (const { producerId, relativeOffset, count } of marks) {
      if (
        count === 0 || !this.#isIssuedDuringLoss(producerId) ||
        transactions.findByProducer(producerId)
      ) continue;
      const offset = baseOffset + relativeOffset;
      const from = this.#spans.get(logId)?.from ?? offset;
      this.#spans.set(logId, { from, end: offset + count, index });
    }
  }

  /** Returns the ranges that have not been deleted. */
  list(sections: Sections): DoubtfulRange[] {
    return describeSpans(this.#spans, sections);
  }

  /** Returns the part of `list` that precedes the expiry of an unknown transaction. */
  listExpired(sections: Sections): DoubtfulRange[] {
    return describeSpans(this.#expiredSpans, sections);
  }

  #isIssuedDuringLoss(producerId: bigint): boolean {
    const { fromMs, toMs } = this.#period;
    const issuedMs = getIssueTimeMs(producerId);
    return producerId !== PUBLISHER_ID &&
      issuedMs >= fromMs - ISSUE_TIME_MARGIN_MS &&
      issuedMs <= toMs + ISSUE_TIME_MARGIN_MS;
  }
}

function describeSpans(spans: Spans, sections: Sections): DoubtfulRange[] {
  const { logs } = sections;
  return [...spans].flatMap(([logId, { from, end, index }]) => {
    const first = Math.max(from, logs.startOffset(logId) ?? Infinity);
    const subject = `offsets ${first} to ${end - 1} of ${
      describeLog(sections, logId)
    }`;
    return first < end ? [{ subject, index }] : [];
  });
}
