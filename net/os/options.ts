/**
 * Reads the options of a public function and reports unknown options as process
 * warnings. It imports nothing from the runtime, because the resumable store
 * also runs where only web APIs exist.
 */
import {
  type CheckedOptions,
  type OptionChecks,
  optionsOf,
  type OptionsRule,
} from "../../core/arguments.ts";

/** Bounds the memory used by a caller whose property names keep changing. */
const WARNINGS_MAX = 100;

/** The warnings emitted so far. All clients share it, so each appears once. */
const emitted = new Set<string>();

/** Returns the checked options in `value`. Throws `invalid_argument`. */
export function readOptions<C extends OptionChecks>(
  value: unknown,
  checks: C,
  rule: OptionsRule<keyof C & string>,
): CheckedOptions<C> {
  return optionsOf(value, checks, { ...rule, warn: warnOnce });
}

function warnOnce(message: string): void {
  if (emitted.has(message) || emitted.size >= WARNINGS_MAX) return;
  emitted.add(message);
  if (typeof globalThis.process?.emitWarning === "function") {
    globalThis.process.emitWarning(message, {
      type: "ProglogWarning",
      code: "PROGLOG_UNKNOWN_OPTION",
    });
  } else {
    console.warn(`proglog: ${message}`);
  }
}
