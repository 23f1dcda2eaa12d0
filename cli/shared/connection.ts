/**
 * Manages the client connection of a command, and warns when agents are slow or
 * unreachable.
 */
import type { ProglogError } from "../../core/errors.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import type { ClientOptions } from "../options/options.ts";
import { printRemark } from "../terminal/output.ts";

/** How long a command waits before it prints a warning. */
const SILENCE_MAX_MS = 1_000;
/** A failure after this long without one begins a new outage, which is reported again. */
const NEW_OUTAGE_AFTER_MS = 60_000;

/** Calls `use` with a new client, and closes the client afterwards. */
export async function withClient<T>(
  options: ClientOptions,
  use: (client: ProglogClient) => Promise<T>,
): Promise<T> {
  const { addrs, tls, timeoutMs, clusterId, trace, isQuiet } = options;
  let waiting: ReturnType<typeof setTimeout> | undefined;
  const client = createClient({
    addrs,
    tls,
    timeoutMs,
    clusterId,
    trace,
    ...(!isQuiet && { onUnreachable: tellAfter(SILENCE_MAX_MS) }),
    // Start the timer at the first dial: an interactive `produce` may not send
    // anything for a long time.
    ...(!isQuiet && isTerminal("stderr") && {
      onDial: () => waiting ??= setTimeout(tellSilence, SILENCE_MAX_MS),
    }),
  });
  const tellSilence = () => {
    if (client.clusterId !== undefined) return;
    printRemark(`no response from ${addrs.join(", ")} yet`);
  };
  try {
    return await use(client);
  } finally {
    clearTimeout(waiting);
    await client.close();
  }
}

/**
 * Returns a handler that reports a connection error once per outage, and only
 * after errors have persisted for `silenceMs`.
 */
function tellAfter(silenceMs: number): (error: ProglogError) => void {
  let sinceMs = -Infinity;
  let lastMs = -Infinity;
  let isTold = false;
  return ({ message }) => {
    const nowMs = performance.now();
    // Retries back off, so only a long gap between errors means that the outage
    // has ended.
    if (nowMs - lastMs > 5 * silenceMs) sinceMs = nowMs;
    if (nowMs - lastMs > NEW_OUTAGE_AFTER_MS) isTold = false;
    lastMs = nowMs;
    if (isTold || nowMs - sinceMs < silenceMs) return;
    isTold = true;
    printRemark(`${message}. Retrying`);
  };
}
