/**
 * Manages the client connection of a command. It warns when agents are slow or
 * unreachable, and when a change is repeated.
 */
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { createOutageReporter, type OutageReporter } from "./outages.ts";

/** How long a command waits before it prints a warning. */
const WARNING_DELAY_MS = 1_000;

const REPEATED_CHANGE_WARNING =
  "warning: an earlier attempt of the request got no response, and may have made the change; the result covers only the last attempt";

/**
 * Calls `use` with a new client, and closes the client afterwards. `use` also receives
 * the reporter of the client's connection errors, so that an outage is reported once.
 */
export async function withClient<T>(
  options: ClientOptions,
  use: (client: ProglogClient, reportOutage: OutageReporter) => Promise<T>,
): Promise<T> {
  const { addrs, tls, timeoutMs, clusterId, trace, isQuiet } = options;
  let warningTimer: ReturnType<typeof setTimeout> | undefined;
  const reportOutage = createOutageReporter();
  const client = createClient({
    addrs,
    tls,
    ...options.bearer,
    timeoutMs,
    clusterId,
    trace,
    readsFromAddrs: options.readsFromAddrs,
    isAnonymous: options.isAnonymous,
    onRepeatedChange: () => printNotice(REPEATED_CHANGE_WARNING),
    ...(!isQuiet &&
      { onUnreachable: delayReports(reportOutage, WARNING_DELAY_MS) }),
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
    return await use(client, reportOutage);
  } finally {
    clearTimeout(warningTimer);
    await client.close();
  }
}

/** Returns a reporter that ignores errors until they have persisted for `delayMs`. */
function delayReports(report: OutageReporter, delayMs: number): OutageReporter {
  let firstErrorAtMs = -Infinity;
  let lastErrorAtMs = -Infinity;
  return (error) => {
    const nowMs = performance.now();
    // Retries back off, so gaps between errors are normal. Restart the delay
    // only after a long gap.
    if (nowMs - lastErrorAtMs > 5 * delayMs) firstErrorAtMs = nowMs;
    lastErrorAtMs = nowMs;
    if (nowMs - firstErrorAtMs >= delayMs) report(error);
  };
}
