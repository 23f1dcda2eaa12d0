/**
 * Manages the client connection of a command, and warns when agents are slow or
 * unreachable.
 */
import type { ProglogError } from "../../core/errors.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";

/** How long a command waits before it prints a warning. */
const WARNING_DELAY_MS = 1_000;
/**
 * How long no error must occur before the next one is reported as a new outage.
 */
const NEW_OUTAGE_AFTER_MS = 60_000;

/** Calls `use` with a new client, and closes the client afterwards. */
export async function withClient<T>(
  options: ClientOptions,
  use: (client: ProglogClient) => Promise<T>,
): Promise<T> {
  const { addrs, tls, timeoutMs, clusterId, trace, isQuiet } = options;
  let warningTimer: ReturnType<typeof setTimeout> | undefined;
  const client = createClient({
    addrs,
    tls,
    timeoutMs,
    clusterId,
    trace,
    ...(!isQuiet && { onUnreachable: createOutageReporter(WARNING_DELAY_MS) }),
    // Start the timer at the first dial: an interactive `produce` may not send
    // anything for a long time.
    ...(!isQuiet && isTerminal("stderr") && {
      onDial: () =>
        warningTimer ??= setTimeout(warnIfNoResponse, WARNING_DELAY_MS),
    }),
  });
  const warnIfNoResponse = () => {
    if (client.clusterId !== undefined) return;
    printNotice(`no response from ${addrs.join(", ")} yet`);
  };
  try {
    return await use(client);
  } finally {
    clearTimeout(warningTimer);
    await client.close();
  }
}

/**
 * Returns a handler that reports a connection error once per outage, and only
 * after errors have persisted for `delayMs`.
 */
function createOutageReporter(delayMs: number): (error: ProglogError) => void {
  let firstErrorAtMs = -Infinity;
  let lastErrorAtMs = -Infinity;
  let isReported = false;
  return ({ message }) => {
    const nowMs = performance.now();
    // Retries back off, so gaps between errors are normal. Restart the delay
    // only after a long gap.
    if (nowMs - lastErrorAtMs > 5 * delayMs) firstErrorAtMs = nowMs;
    if (nowMs - lastErrorAtMs > NEW_OUTAGE_AFTER_MS) isReported = false;
    lastErrorAtMs = nowMs;
    if (isReported || nowMs - firstErrorAtMs < delayMs) return;
    isReported = true;
    printNotice(`${message}. Retrying`);
  };
}
