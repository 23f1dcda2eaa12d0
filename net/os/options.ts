/**
 * Reads the options of a public function and reports unknown options as process
 * warnings. It imports nothing from the runtime, because the resumable store
 * also runs where only web APIs exist.
 */
import {
  type CheckedOptions,
  type OptionChecks,
  type OptionsPolicy,
  parseOptions,
} from "../../core/text/arguments.ts";

/**
 * Maximum number of distinct warnings. It bounds memory use if a caller passes
 * many different unknown options.
 */
const WARNINGS_MAX = 100;

/**
 * The keys of the warnings emitted so far. All clients share this set, so each
 * warning appears once.
 */
const emittedKeys = new Set<string>();
let warningHandler: ((message: string) => void) | undefined;

/**
 * Validates an options object, and warns about unknown options. Throws
 * `invalid_argument`.
 */
export function readOptions<C extends OptionChecks>(
  value: unknown,
  checks: C,
  policy: OptionsPolicy<keyof C & string>,
): CheckedOptions<C> {
  return parseOptions(value, checks, { ...policy, warn: warnOnce });
}

/**
 * Emits a process warning, unless one with the same `key` was emitted before. The
 * default key is the message.
 */
export function warnOnce(
  message: string,
  { key = message, code = "PROGLOG_UNKNOWN_OPTION" }: WarningOptions = {},
): void {
  if (emittedKeys.has(key) || emittedKeys.size >= WARNINGS_MAX) return;
  emittedKeys.add(key);
  emitWarning(message, code);
}

/**
 * Emits a process warning, or writes to the console if the runtime has no
 * `process`.
 */
export function emitWarning(message: string, code: string): void {
  if (warningHandler !== undefined) warningHandler(message);
  else if (typeof globalThis.process?.emitWarning === "function") {
    globalThis.process.emitWarning(message, { type: "ProglogWarning", code });
  } else {
    console.warn(`proglog: ${message}`);
  }
}

/** The deduplication key and the code of a warning. */
interface WarningOptions {
  readonly key?: string;
  readonly code?: string;
}

/**
 * Sends all later warnings to `handler`, including repetitions of earlier ones. The
 * CLI prints them in its own format. Undefined restores process warnings.
 */
export function setWarningHandler(
  handler: ((message: string) => void) | undefined,
): void {
  warningHandler = handler;
  emittedKeys.clear();
}
