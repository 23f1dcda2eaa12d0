/** Checks of positional arguments that several calls of the client share. */
import { ProglogError } from "../../core/errors.ts";
import { nonEmptyText, text } from "../../core/text/arguments.ts";
import { requestsDryRun } from "../../core/text/unknown_options.ts";
import { warnOnce } from "../os/options.ts";
import { isDryRun, type Mode } from "./plan.ts";

/**
 * Checks the name of a log or topic in a call that deletes nothing, and warns if it
 * is empty. A call that deletes uses `deletionTarget`.
 * @internal
 */
export function logName(value: unknown, name: string): string {
  if (value === "") warnOnce('an empty name selects the topic "default"');
  return text(value, name);
}

/**
 * Checks the name of a log or topic in a call that deletes. Only a dry run accepts an
 * empty name.
 * @internal
 */
export function deletionTarget(
  value: unknown,
  name: string,
  mode: Mode | undefined,
): string {
  return isDryRun(mode) ? logName(value, name) : nonEmptyText(value, name);
}

/**
 * Throws `invalid_argument` if a surplus argument requests a dry run, as the last
 * argument of other calls does. Other values are ignored, because `map` passes an index.
 * @internal
 */
export function rejectSurplusMode(argument: unknown, call: string): void {
  const isObject = typeof argument === "object" && !Array.isArray(argument);
  const options = Object.entries(isObject ? argument ?? {} : { argument });
  if (!options.some(([name, value]) => requestsDryRun(name, value))) return;
  throw new ProglogError(
    "invalid_argument",
    `Too many arguments for ${call}; the last one does not make the call a dry run`,
  );
}
