/** The stages in which signals stop `work --exec` and `consume --exec`. */
import { formatDuration } from "../../core/units.ts";
import { onSignal, type Signal } from "../../net/os/process.ts";
import { KILL_GRACE_MS } from "../../net/os/termination.ts";
import { printNotice } from "../terminal/output.ts";

/**
 * Signals closer together than this count as one. Wrappers such as timeout(1) and npx
 * forward a signal that the process group has already received.
 */
const DUPLICATE_WITHIN_MS = 250;

/** One signal for each stage of a shutdown. Each stage implies the earlier ones. */
export interface Shutdown {
  /** Start no more commands. */
  readonly stop: AbortSignal;
  /** Send SIGTERM to the running commands. */
  readonly terminate: AbortSignal;
  /** Send SIGKILL to them without waiting for the grace period. */
  readonly kill: AbortSignal;
}

/** Configures `listenForShutdown`. */
export interface ShutdownOptions {
  readonly signals: readonly Signal[];
  /** Whether the process runs commands, and so reports each stage on stderr. */
  readonly runsCommands: boolean;
}

/** Advances a shutdown by one stage for each signal. SIGHUP only starts it. */
export function listenForShutdown(
  { signals, runsCommands }: ShutdownOptions,
): Shutdown & Disposable {
  const stop = new AbortController();
  const terminate = new AbortController();
  const kill = new AbortController();
  const grace = formatDuration(KILL_GRACE_MS);
  const stages: [AbortController, string][] = [
    [stop, "waiting for running commands; a second signal terminates them"],
    [
      terminate,
      `terminating running commands; SIGKILL follows in ${grace} or on a third signal`,
    ],
    [kill, "killing running commands"],
  ];
  let lastMs = -Infinity;
  const unlisten = onSignal(signals, (signal) => {
    if (signal === "SIGHUP" && stop.signal.aborted) return;
    if (performance.now() - lastMs < DUPLICATE_WITHIN_MS) return;
    lastMs = performance.now();
    const stage = stages.shift();
    if (stage === undefined) return;
    const [controller, message] = stage;
    controller.abort();
    if (runsCommands) printNotice(message);
  });
  return {
    stop: stop.signal,
    terminate: terminate.signal,
    kill: kill.signal,
    [Symbol.dispose]: unlisten,
  };
}
