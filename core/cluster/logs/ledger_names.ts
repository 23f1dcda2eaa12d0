/**
 * The names of hidden logs: the ledger of a log (net/service/ledger), and the stores of
 * its queues (net/service/queues/store). They are stored and must never change. They are
 * not valid log names, so no request can address them.
 */
import type { LogId } from "../../ids.ts";

const LEDGER_PREFIX = ":ledger/";
/** The prefix of stores. It is permanent. */
const STORE_PREFIX = ":store/";

/** Returns the name of the ledger of a log. */
export function ledgerName(ownerId: LogId): string {
  return `${LEDGER_PREFIX}${ownerId}`;
}

/** Returns the name of the store of the queue with an epoch. */
export function storeName(ownerId: LogId, epoch: number): string {
  return `${STORE_PREFIX}${ownerId}/${epoch}`;
}

/** Reports whether a name is that of a ledger or a store. */
export function isLedgerName(name: string): boolean {
  return name.startsWith(LEDGER_PREFIX) || name.startsWith(STORE_PREFIX);
}

/** Returns the ID of the log that owns a ledger or a store, or undefined for any other name. */
export function findLedgerOwner(name: string): LogId | undefined {
  return isLedgerName(name)
    ? Number.parseInt(name.slice(name.indexOf("/") + 1)) as LogId
    : undefined;
}

/** Returns the logs that are not hidden. */
export function withoutLedgers<Log extends { readonly name: string }>(
  logs: readonly Log[],
): Log[] {
  return logs.filter(({ name }) => !isLedgerName(name));
}
