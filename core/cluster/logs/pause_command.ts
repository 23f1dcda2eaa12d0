/**
 * Encodes the command that changes a pause of retention. It is separate from
 * retention_pause.ts, so that the console's page does not include the codecs.
 */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import type { Command } from "../replicated_state.ts";
import { LOGS } from "../section_tags.ts";
import { encodeLogCommand } from "./log_commands.ts";
import {
  type CONFIRMED,
  PAUSE_ALL_LABEL,
  PAUSE_LABEL,
  type UNCHECKED,
} from "./retention_pause.ts";

/** Returns the command that sets the pause of one log or of all. An empty value removes it. */
export function createPauseCommand(
  target: LogId | "all",
  value: typeof UNCHECKED | typeof CONFIRMED | "",
): Command {
  const [id, label] = target === "all"
    ? [DEFAULT_LOG_ID, PAUSE_ALL_LABEL]
    : [target, PAUSE_LABEL];
  const change = { labels: new Map([[label, value]]) };
  return {
    section: LOGS,
    bytes: encodeLogCommand({ kind: "alter", id, change }),
  };
}
