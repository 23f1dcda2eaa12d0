/**
 * Manages the client connection of a command. It warns when agents are slow or
 * unreachable, when a change is repeated, and when a request raises the feature level.
 */
import {
  type ConnectOptions,
  createClient,
  type FeatureLevel,
  type ProglogClient,
} from "../../net/client/mod.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { createOutageReporter, type OutageReporter } from "./outages.ts";
import { type Feature } from "../../core/cluster/features/feature_levels.ts";
import { ProglogError } from "../../core/errors.ts";
import { askYesOrNo, TERMINAL_PROMPTER } from "./prompt.ts";
import {
  describeLevelRaise,
  type FeatureLevelRaise,
} from "../../core/cluster/features/level_raise.ts";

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
    ...createLevelRaiseHooks(options),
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

/**
 * Returns the client options with which a command reports a raise of the feature
 * level. At a terminal, it asks first.
 */
export function createLevelRaiseHooks(
  { isDryRun, isConfirmed }: Pick<ClientOptions, "isDryRun" | "isConfirmed">,
): Pick<ConnectOptions, "onFeatureLevelRaise" | "confirmFeatureLevelRaise"> {
  const mayAsk = !isDryRun && !isConfirmed && TERMINAL_PROMPTER.isInteractive;
  let printedLevel = 0;
  return {
    onFeatureLevelRaise: (raise) => {
      // A command may make a dry run of its own, and one request for each partition.
      if (!(raise.done || isDryRun) || raise.level <= printedLevel) return;
      printedLevel = raise.level;
      printLevelRaise(raise);
    },
    ...(mayAsk && { confirmFeatureLevelRaise: confirmLevelRaise }),
  };
}

/**
 * Prints the raise that the use of `features` would cause, if any. It serves the dry
 * runs that send no request.
 */
export function previewLevelRaise(
  status: { readonly featureLevel?: FeatureLevel | undefined } | undefined,
  features: readonly Feature[],
): void {
  const { level: previousLevel = Infinity, pinnedLevel } =
    status?.featureLevel ?? {};
  const [highest] = features.toSorted((a, b) => b.level - a.level);
  if (highest === undefined) return;
  const { level, version: minVersion, name: feature } = highest;
  if (level <= previousLevel || level > (pinnedLevel || Infinity)) return;
  printLevelRaise({ previousLevel, level, minVersion, feature, done: false });
}

function printLevelRaise(raise: FeatureLevelRaise): void {
  printNotice(`this command ${describeLevelRaise(raise)}`);
}

async function confirmLevelRaise(raise: FeatureLevelRaise): Promise<void> {
  const lines = [
    `this command ${describeLevelRaise(raise)}`,
    `Raise the feature level, and give up the rollback to those versions?`,
  ];
  if (await askYesOrNo(TERMINAL_PROMPTER, lines)) return;
  throw new ProglogError("cancelled", "The feature level was not raised", {
    details: { kind: "feature_raise_declined" },
    outcome: "not_done",
  });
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
