/** Adapts the transactions in a log from which a new cluster is started. */
import { decodeCommand, encodeCommand } from "../cluster/command_codec.ts";
import type { Command } from "../cluster/replicated_state.ts";
import {
  encodeTransactionCommand,
  tryDecodeTransactionCommand,
} from "../cluster/transactions/commands.ts";
import { createFenceRequest } from "../cluster/transactions/fence_label.ts";
import { logIndex } from "../ids.ts";
import type { Entry, NewEntry } from "../log/entry.ts";
import type { Log } from "../log/log.ts";
import { TRANSACTIONS } from "../cluster/section_tags.ts";

/** Reports whether an entry holds a command of the transactions section. */
export function isTransactionEntry({ kind, meta }: Entry): boolean {
  return kind === "control" && meta[0] === TRANSACTIONS;
}

/**
 * Returns a `forget` command without its ranges, and any other entry unchanged. A
 * restored node has only the manifest of its restore point, so it still needs the
 * aborted ranges that later manifests made obsolete.
 */
export function cancelForget(entry: Entry): NewEntry {
  const isForget = isTransactionEntry(entry) &&
    tryDecodeTransactionCommand(decodeCommand(entry.meta))?.kind === "forget";
  if (!isForget) return entry;
  const { index, term, kind, appendTimeMs } = entry;
  const command = encodeTransactionCommand({ kind: "forget", ends: [] });
  return { index, term, kind, appendTimeMs, meta: encodeCommand(command) };
}

/**
 * Appends a request for the recovery fence. Even a log without transactions needs
 * it, because the lost entries may have had some. Open transactions are aborted at
 * once, so that offline readers see their outcome.
 */
export function appendFenceRequest(
  log: Log,
  { appendTimeMs, hasTransactions }: {
    readonly appendTimeMs: number;
    readonly hasTransactions: boolean;
  },
): void {
  const commands = [createFenceRequest()];
  if (hasTransactions) {
    commands.push(encodeTransactionCommand({ kind: "abort_all" }));
  }
  appendCommands(log, commands, appendTimeMs);
}

/** Appends commands in the last term of a log. */
export function appendCommands(
  log: Log,
  commands: readonly Command[],
  appendTimeMs: number,
): void {
  for (const command of commands) {
    log.append({
      index: logIndex(log.lastIndex + 1),
      term: log.lastTerm,
      kind: "control",
      appendTimeMs,
      meta: encodeCommand(command),
    });
  }
}
