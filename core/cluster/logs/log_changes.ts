/** Executes the commands that change an existing log: alter, delete, rename and trim. */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { DEFAULT_LOG } from "../../names.ts";
import type { Command, CommandResult } from "../replicated_state.ts";
import { type LogCommand, tryDecodeLogCommand } from "./log_commands.ts";
import {
  applyLogChange,
  changesRetention,
  checkLabelChange,
} from "./log_settings.ts";
import type { LogTable, RecordLocations } from "./log_table.ts";

/** A command that changes an existing log. */
export type LogModification = Exclude<
  LogCommand,
  { kind: "create" | "carried" }
>;

/** The state that a `LogModification` reads and changes. */
interface LogStorage {
  readonly logs: Parameters<typeof checkLabelChange>[0];
  readonly table: LogTable;
  readonly locations: RecordLocations;
}

/** Executes a command, or rejects it and changes nothing. */
export function modifyLog(
  { logs, table, locations }: LogStorage,
  command: LogModification,
): CommandResult {
  const row = table.findRow(command.id);
  if (row === undefined) return logNotFoundRejection(command.id);
  switch (command.kind) {
    case "alter": {
      const { id, change } = command;
      const problem = checkLabelChange(logs, { id, change });
      if (problem !== undefined) return createRejection("too_large", problem);
      table.setSettings(row, applyLogChange(table.settings(row), change));
      return SUCCESS;
    }
    case "delete":
      if (command.id === DEFAULT_LOG_ID) return defaultLogRejection("delete");
      locations.remove(command.id);
      table.remove(row);
      return SUCCESS;
    case "rename":
      if (command.id === DEFAULT_LOG_ID) return defaultLogRejection("rename");
      if (table.findId(command.name) !== undefined) {
        return nameTakenRejection(command.name);
      }
      table.rename(row, command.name);
      return SUCCESS;
    case "trim":
      trim({ table, locations }, row, command);
      return SUCCESS;
    case "adjust_size": {
      const sizeBytes = table.sizeBytes[row]! + command.deltaBytes;
      table.sizeBytes[row] = Math.max(0, sizeBytes);
      return SUCCESS;
    }
  }
}

function trim(
  { table, locations }: Omit<LogStorage, "logs">,
  row: number,
  command: Extract<LogCommand, { kind: "trim" }>,
): void {
  const next = table.nextOffset[row]!;
  const startOffset = Math.min(command.startOffset, next);
  const before = table.startOffset[row]!;
  if (startOffset <= before) return;
  // Assume equal record sizes. The leader later measures the remaining
  // records and corrects the estimate.
  const remainingFraction = (next - startOffset) / (next - before);
  const sizeBytes = table.sizeBytes[row]! * remainingFraction;
  table.sizeBytes[row] = Math.round(sizeBytes);
  table.startOffset[row] = startOffset;
  locations.trim(row, command.firstIndex);
}

/** The result of a command that has no response. */
export const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };

/**
 * Reports whether a command helps to free disk space and may therefore use the
 * space that is reserved for recovering from a full disk.
 */
export function freesSpace(command: Command): boolean {
  const decoded = tryDecodeLogCommand(command);
  if (decoded?.kind === "alter") return changesRetention(decoded.change);
  return decoded !== undefined && decoded.kind !== "create" &&
    decoded.kind !== "rename";
}

/** The result of a rejected command. */
export type Rejection = Extract<CommandResult, { ok: false }>;

/** Returns the result of a rejected command. */
export function createRejection(
  reason: Rejection["reason"],
  message: string,
): Rejection {
  return { ok: false, reason, message };
}

function logNotFoundRejection(id: LogId): Rejection {
  return createRejection(
    "not_found",
    `The topic with the ID ${id} no longer exists`,
  );
}

/** Returns the rejection of a name that another log has. */
export function nameTakenRejection(name: string): Rejection {
  return createRejection("already_exists", `Topic "${name}" already exists`);
}

function defaultLogRejection(action: string): Rejection {
  return createRejection(
    "invalid_argument",
    `Cannot ${action} topic "${DEFAULT_LOG}": it serves requests that do not name a topic`,
  );
}
