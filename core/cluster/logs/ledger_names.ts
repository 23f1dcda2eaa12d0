/**
 * The names of ledgers (net/service/ledger). They are stored and must never change.
 * They are not valid log names, so no request can address a ledger.
 */
import type { LogId } from "../../ids.ts";

const PREFIX = ":ledger/";

/** Returns the name of the ledger of a log. */
export function ledgerName(ownerId: LogId): string {
  return `${PREFIX}${ownerId}`;
}

/** Reports whether a name is that of a ledger. */
export function isLedgerName(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** Returns the ID of the log that owns a ledger, or undefined for any other name. */
export function findLedgerOwner(name: string): LogId | undefined {
  return isLedgerName(name)
    ? Number(name.slice(PREFIX.length)) as LogId
    : undefined;
}

/** Returns the logs that are not ledgers. */
export function withoutLedgers<Log extends { readonly name: string }>(
  logs: readonly Log[],
): Log[] {
  return logs.filter(({ name }) => !isLedgerName(name));
}
