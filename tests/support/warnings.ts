// Captures process warnings, such as deprecation notices, in tests.

import process from "node:process";
import { setWarningHandler } from "../../net/os/options.ts";

/** Runs `action` and returns the process warnings that it emitted. */
export async function captureWarnings(action: () => unknown) {
  const warnings: string[] = [];
  // An earlier test in this process may have set a handler, or caused the same warning.
  setWarningHandler(undefined);
  const { emitWarning } = process;
  process.emitWarning = (warning) => void warnings.push(`${warning}`);
  try {
    await action();
  } finally {
    process.emitWarning = emitWarning;
  }
  return warnings;
}
