/**
 * Tracks the commands that may make a log keep more records: changes of its
 * settings, and cursors that are put or reset. Retention must not propose a
 * deletion after such a command if it computed the deletion before.
 */
import { decodeCursorCommand } from "../../../../core/cluster/cursor_commands.ts";
import { CURSORS } from "../../../../core/cluster/cursors.ts";
import { logCommandIn } from "../../../../core/cluster/logs.ts";
import type { Command } from "../../../../core/cluster/replicated_state.ts";
import { isProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";

export class LimitChanges {
  /** The number of undecided commands of each log. */
  readonly #inFlight = new Map<LogId, number>();
  #watched = new Set<LogId>();

  /** Notes a command that this leader has accepted, until `result` settles. */
  track(command: Command, result: Promise<unknown>): void {
    const id = affectedLog(command);
    if (id === undefined) return;
    this.#watched.add(id);
    this.#inFlight.set(id, (this.#inFlight.get(id) ?? 0) + 1);
    const settled = (): void => {
      const count = (this.#inFlight.get(id) ?? 0) - 1;
      if (count > 0) this.#inFlight.set(id, count);
      else this.#inFlight.delete(id);
    };
    result.then(settled, settled);
  }

  /**
   * Returns the logs with a change in flight. Logs that are changed later are
   * added to the set, until the next call.
   */
  watch(): ReadonlySet<LogId> {
    this.#watched = new Set(this.#inFlight.keys());
    return this.#watched;
  }
}

function affectedLog(encoded: Command): LogId | undefined {
  const logCommand = logCommandIn(encoded);
  if (logCommand?.kind === "alter") return logCommand.id;
  if (encoded.section !== CURSORS) return undefined;
  try {
    const command = decodeCursorCommand(encoded.bytes);
    const mayHold = command.kind === "reset" ||
      (command.kind === "put" && (command.holdBytesMax ?? 0) > 0);
    return mayHold ? command.logId : undefined;
  } catch (error) {
    // The section rejects a malformed command.
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}
