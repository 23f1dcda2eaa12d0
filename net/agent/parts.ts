/**
 * The lifecycle of an agent. An agent is an ordered list of parts, which start
 * in order and stop in reverse order.
 */

/** A subsystem of an agent that can be started and stopped. */
export interface Part {
  readonly name: string;
  start(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts the parts in order. If one fails, stops those that have started and
 * rethrows the error.
 */
export async function startParts(parts: readonly Part[]): Promise<void> {
  const started: Part[] = [];
  try {
    for (const part of parts) {
      await part.start();
      started.push(part);
    }
  } catch (cause) {
    await stopParts(started);
    throw cause;
  }
}

/**
 * Stops all parts in reverse order, even if some fail, and then throws the
 * first error.
 */
export async function stopParts(parts: readonly Part[]): Promise<void> {
  const failures: unknown[] = [];
  for (const part of [...parts].reverse()) {
    try {
      await part.stop();
    } catch (cause) {
      failures.push(cause);
    }
  }
  if (failures.length > 0) throw failures[0];
}
