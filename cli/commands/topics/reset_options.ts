/** The options that select the new position in `groups reset`. */
import { SHIFT_MAX } from "../../../net/client/cursors.ts";
import type { CursorPosition } from "../../../net/client/mod.ts";
import {
  Command,
  type CommandWith,
  type OptionsOf,
} from "../../options/commander.ts";
import { commandLineOnly, valueOption } from "../../options/options.ts";
import type { Parsed } from "../../text/units.ts";
import { parseStartPosition } from "../records/consume.ts";
import { cutoffOption } from "../../shared/time_options.ts";

/** Declares --to and --by. */
export function resetPositionOptions() {
  return new Command()
    .addOption(commandLineOnly(cutoffOption(
      "--to <position>",
      "new position in each partition: an offset, earliest, latest, -N for its last N records, or @TIME such as @1h or @2026-01-31",
      parsePosition,
    )))
    .addOption(commandLineOnly(
      valueOption(
        "--by <count>",
        "move each committed offset forwards (1) or backwards (-10) instead",
        parseShift,
      ).conflicts("to"),
    ));
}

/** Returns the value of --to or --by. Exits with a usage error if neither is set. */
export function readResetPosition(
  command: CommandWith<OptionsOf<typeof resetPositionOptions>>,
): CursorPosition | { readonly by: number } {
  const { to, by } = command.opts();
  if (by !== undefined) return { by };
  return to ?? command.error("--to or --by is required");
}

function parsePosition(text: string, nowMs: number): Parsed<CursorPosition> {
  if (!/^\+\d+$/.test(text)) return parseStartPosition(text, nowMs);
  const message = `To move relative to the committed offset, use --by ${text}`;
  return { ok: false, message };
}

function parseShift(text: string): Parsed<number> {
  const value = Number(text);
  if (/^[+-]?\d+$/.test(text) && Math.abs(value) <= SHIFT_MAX) {
    return { ok: true, value };
  }
  const message =
    `Invalid count "${text}": use an integer from -${SHIFT_MAX} to ${SHIFT_MAX}`;
  return { ok: false, message };
}
