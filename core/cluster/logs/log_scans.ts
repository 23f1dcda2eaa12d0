/**
 * Scans of the table of logs that may span turns of the event loop. They get the
 * table anew at each step, because a snapshot replaces it.
 */
import type { LogId } from "../../ids.ts";
import { ITEMS_PER_STEP } from "../../timing/steps.ts";
import type { LogTable } from "./log_table.ts";

/** The names that start with `prefix` and sort after `after`. */
export interface NameRange {
  readonly prefix: string;
  readonly after: string;
}

/**
 * Yields the names that start with `prefix` and sort after `after`, in order, and
 * undefined for each step of sorting them. Logs may change during the scan.
 */
export function* scanNames(
  getTable: () => LogTable,
  { prefix, after }: NameRange,
): Generator<string | undefined> {
  for (let from = after < prefix ? prefix : `${after}\0`;;) {
    while (getTable().extendNameIndex()) yield undefined;
    const name = getTable().findIndexedName(from);
    if (!name?.startsWith(prefix)) return;
    yield name;
    from = `${name}\0`;
  }
}

/**
 * Yields the IDs of the logs whose rows match, and undefined after each step. It
 * keeps its position as an ID, because deletions and snapshots renumber the rows.
 */
export function* scanRows(
  getTable: () => LogTable,
  isMatch: (row: number) => boolean,
): Generator<LogId | undefined> {
  let row = getTable().findRowAfter(0);
  for (let count = 1; row !== undefined; count++) {
    const id = getTable().id(row);
    if (isMatch(row)) yield id;
    if (count % ITEMS_PER_STEP === 0) yield undefined;
    row = getTable().findRowAfter(id, row + 1);
  }
}
