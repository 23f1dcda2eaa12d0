/**
 * Emits the process warnings of the libraries. It imports nothing from the runtime,
 * because it also runs where only web APIs exist.
 */

/**
 * Maximum number of distinct warnings. It bounds memory use.
 */
const WARNINGS_MAX = 100;

/**
 * The keys of the warnings emitted so far. All clients share this set, so each
 * warning appears once.
 */
const emittedKeys = new Set<string>();
let warningHandler: ((message: string) => void) | undefined;

/**
 * Emits a process warning, unless one with the same `key` was emitted before. The
 * default key is the message.
 */
export function warnOnce(
  message: string,
  { key = message, code = "PROGLOG_WARNING" }: WarningOptions = {},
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
