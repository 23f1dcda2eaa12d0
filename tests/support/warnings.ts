// Captures process warnings, such as deprecation notices, in tests.

import process from "node:process";

/**
 * Runs `action` and returns the process warnings that it emitted. A warning is
 * emitted once per process, so each test must provoke its own.
 */
export async function captureWarnings(action: () => unknown) {
  const warnings: string[] = [];
  const { emitWarning } = process;
  process.emitWarning = (warning) => void warnings.push(`${warning}`);
  try {
    await action();
  } finally {
    process.emitWarning = emitWarning;
  }
  return warnings;
}
