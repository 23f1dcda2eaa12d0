/**
 * Staged shutdown for `work --exec` and `consume --exec`. The first signal
 * prevents new commands from starting, the second terminates the running ones,
 * and the third kills them.
 */
import { formatDuration } from "../../core/text/units.ts";
import { onSignal, type Signal } from "../../net/os/process.ts";
import { KILL_GRACE_MS } from "../../net/os/termination.ts";
import { printNotice } from "../terminal/output.ts";

/**
 * Signals closer together than this count as one. Wrappers such as timeout(1) and npx
 * forward a signal that the process group has already received.
 */
const DUPLICATE_SIGNAL_WINDOW_MS = 250;

/**
 * The stages of a shutdown, as abort signals. Each stage implies the earlier
 * ones.
 */
export interface Shutdown {
  /** Aborted when no more commands may start. */
  readonly stop: AbortSignal;
  /** Aborted when running commands must be sent SIGTERM. */
  readonly terminate: AbortSignal;
  /**
   * Aborted when running commands must be sent SIGKILL, without a grace period.
   */
  readonly kill: AbortSignal;
}

/** Configures `listenForShutdown`. */
export interface ShutdownOptions {
  readonly signals: readonly Signal[];
  /**
   * Whether the process runs --exec commands. If so, each stage is reported on
   * stderr.
   */
  readonly runsCommands: boolean;
}

/**
 * Listens for process signals, each of which advances the shutdown by one
 * stage. SIGHUP can trigger only the first stage.
 */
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
  const isDuplicate = createDuplicateSignalCheck();
  const unlisten = onSignal(signals, (signal) => {
    if (signal === "SIGHUP" && stop.signal.aborted) return;
    if (isDuplicate()) return;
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

/** Returns a function to call for each signal. It reports whether that only repeats the last. */
export function createDuplicateSignalCheck(
  now: () => number = () => performance.now(),
): () => boolean {
  let lastSignalAtMs = -Infinity;
  return () => {
    if (now() - lastSignalAtMs < DUPLICATE_SIGNAL_WINDOW_MS) return true;
    lastSignalAtMs = now();
    return false;
  };
}
