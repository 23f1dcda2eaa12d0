/**
 * Opens a client for the time of one verb, and tells once why it takes long.
 */
import type { ProglogError } from "../../core/errors.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import type { ClientOptions } from "../options/options.ts";
import { printRemark } from "../terminal/output.ts";

/** After this silence the command says what it waits for. */
const SILENCE_MAX_MS = 1_000;
/** A failure after this long without one begins a new outage, which is reported again. */
const NEW_OUTAGE_AFTER_MS = 60_000;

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
    // Somebody who types records may take long before there is anything to ask.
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

/** Tells one failure once they have gone on for so long: a short one is nobody's business. */
function tellAfter(silenceMs: number): (error: ProglogError) => void {
  let sinceMs = -Infinity;
  let lastMs = -Infinity;
  let isTold = false;
  return ({ message }) => {
    const nowMs = performance.now();
    // Tries are further and further apart: only a long pause ends a trouble.
    if (nowMs - lastMs > 5 * silenceMs) sinceMs = nowMs;
    if (nowMs - lastMs > NEW_OUTAGE_AFTER_MS) isTold = false;
    lastMs = nowMs;
    if (isTold || nowMs - sinceMs < silenceMs) return;
    isTold = true;
    printRemark(`${message}. Retrying`);
  };
}
