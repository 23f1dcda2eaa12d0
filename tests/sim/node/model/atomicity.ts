/**
 * Checks that each transaction is wholly present in the state of a node, with its
 * cursors and jobs, or wholly absent. The node may be live or restored.
 */
import { fail } from "../../world/fail.ts";
import type { SimRecord } from "../../world/log_reads.ts";
import type { LogModel, Write } from "./log_model.ts";
import type { Consumer, Transaction } from "./transaction.ts";
import { findOffset, type TransactionModel } from "./transaction_model.ts";

/** The readable records of one log. */
export interface LogContents {
  readonly start: number;
  readonly records: readonly SimRecord[];
}

/** The period within which a backup or an archive captured the cluster's state. */
export interface CapturePeriod {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The state of a node on which no transaction is in progress. */
export interface ObservedState {
  /** The name of the node in messages. */
  readonly name: string;
  readonly period: CapturePeriod;
  /** The contents of the logs, except those that were deleted or not backed up. */
  readonly logs: ReadonlyMap<LogModel, LogContents>;
  /** Reports whether a consumer has finished the record at an offset. */
  isProcessed(consumer: Consumer, offset: number): boolean;
}

/** Whether a state has some records. "unknown" means that it may have deleted them. */
type Presence = "present" | "absent" | "unknown";

/** Checks a state, and returns the transactions that are certainly absent from it. */
export function checkAtomicity(
  model: TransactionModel,
  state: ObservedState,
): Transaction[] {
  const presences = new Map(
    model.all.map((it) => [it, checkTransaction(model, state, it)]),
  );
  for (const consumer of model.consumers) {
    checkConsumer(consumer, state, presences);
  }
  return model.all.filter((it) => presences.get(it) === "absent");
}

function checkTransaction(
  model: TransactionModel,
  state: ObservedState,
  transaction: Transaction,
): Presence {
  const { name, period } = state;
  const findValue = (writes: readonly Write[], presence: Presence) =>
    writes.flatMap((write) =>
      write.values.filter((value) =>
        getPresence(model, state, { write, value }) === presence
      )
    ).at(0);
  const present = findValue(transaction.writes, "present");
  const absent = findValue(transaction.requiredWrites, "absent");
  if (present && absent) {
    fail(`Atomicity: ${name} has ${present}, but lacks ${absent}`);
  }
  if (absent && transaction.committedMs < period.fromMs) {
    fail(`Durability: ${name} lacks ${absent}, which was committed`);
  }
  if (present) transaction.recordCommit(`${name} has ${present}`);
  if (present && transaction.commitSentMs > period.toMs) {
    fail(`Isolation: ${name} has ${present}, which was committed later`);
  }
  if (present) return "present";
  return absent || transaction.outcome === "aborted" ? "absent" : "unknown";
}

function getPresence(
  model: TransactionModel,
  state: ObservedState,
  { write, value }: { readonly write: Write; readonly value: string },
): Presence {
  const contents = state.logs.get(write.log);
  if (contents === undefined) return "unknown";
  const { start, records } = contents;
  const count = records.filter((record) => record.value === value).length;
  if (count > 1) fail(`Exactly once: ${state.name} has ${value} twice`);
  if (count === 1) return "present";
  const offsetMin = write.values.indexOf(value) +
    (findOffset(write) ?? write.floor);
  const mayBeCompacted = write.log === model.balances &&
    records.some(({ key, offset }) => key === write.key && offset > offsetMin);
  return offsetMin < start || mayBeCompacted ? "unknown" : "absent";
}

/** Checks that each record has one result if it is processed, and otherwise none. */
function checkConsumer(
  consumer: Consumer,
  state: ObservedState,
  presences: ReadonlyMap<Transaction, Presence>,
): void {
  for (const { offset } of state.logs.get(consumer.log)?.records ?? []) {
    const attempts = [...presences].filter(([{ input }, presence]) =>
      input?.consumer === (consumer.mirrors ?? consumer) &&
      input.offsets.includes(offset) &&
      presence !== "absent"
    );
    const stored = attempts.filter(([, presence]) => presence === "present")
      .map(([{ name }]) => name);
    const isProcessed = state.isProcessed(consumer, offset);
    const isValid = isProcessed
      ? attempts.length > 0 && stored.length <= 1
      : stored.length === 0;
    if (isValid) continue;
    fail(
      `Atomicity: on ${state.name}, the ${consumer.kind} ${consumer.name} has ${
        isProcessed ? "" : "not "
      }finished offset ${offset}, whose results are [${stored}]`,
    );
  }
}
