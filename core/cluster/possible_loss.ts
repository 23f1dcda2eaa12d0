/**
 * Derives the report of a possible loss: the forced elections that no operator
 * has dismissed. Raft keeps the elections on every member. Two labels of the
 * default log add the details and the dismissal.
 *
 *   details     TERM:INDEX TIME_MS NAME...    the names are percent-encoded
 *   dismissal   TERM:INDEX
 *
 * TERM:INDEX identifies the newest election that the label covers, so a label from
 * another cluster's backup hides nothing. The formats are permanent.
 */
import { DEFAULT_LOG_ID } from "../ids.ts";
import type { ForcedElection } from "../raft/messages.ts";
import { createLabelCommand } from "./features/feature_state.ts";
import type { Logs } from "./logs/logs.ts";
import type { Command } from "./replicated_state.ts";
import { LOG_SETTINGS } from "./logs/setting_table.ts";

const DETAILS_LABEL = LOG_SETTINGS.forcedElection.label;
const DISMISSAL_LABEL = LOG_SETTINGS.dismissedElection.label;
const LABEL_BYTES_MAX = 255;

/** The forced elections that have not been dismissed. */
export interface PossibleLoss {
  /** The term of the newest election. */
  readonly term: number;
  /** The time of the newest election, or 0 if it is unknown. */
  readonly timeMs: number;
  /** The number of elections, up to `FORCED_ELECTIONS_MAX`. */
  readonly electionCount: number;
  /** The names of the members that were absent. Empty if they are unknown. */
  readonly absent: readonly string[];
}

/** Returns the possible loss, or undefined if all elections are dismissed. */
export function findPossibleLoss(
  logs: Logs,
  elections: readonly ForcedElection[],
): PossibleLoss | undefined {
  const newest = elections.at(-1);
  if (newest === undefined) return undefined;
  const labels = logs.get(DEFAULT_LOG_ID)?.labels;
  const dismissedCount = 1 +
    elections.findIndex((it) => toKey(it) === labels?.get(DISMISSAL_LABEL));
  const electionCount = elections.length - dismissedCount;
  if (electionCount === 0) return undefined;
  const [key, time, ...names] = labels?.get(DETAILS_LABEL)?.split(" ") ?? [];
  const hasDetails = key === toKey(newest) && /^\d{1,15}$/.test(time ?? "");
  return {
    term: newest.term,
    timeMs: hasDetails ? Number(time) : 0,
    electionCount,
    absent: hasDetails ? names.map(decodeName) : [],
  };
}

/**
 * Returns the command that records the details of an election. `earlier` is the
 * possible loss before that election, whose absent members stay in the report.
 */
export function createDetailsCommand(
  election: ForcedElection,
  { timeMs, absent, earlier }: Pick<PossibleLoss, "timeMs" | "absent"> & {
    readonly earlier: PossibleLoss | undefined;
  },
): Command {
  const head = `${toKey(election)} ${Math.floor(timeMs)}`;
  const names = [...new Set([...earlier?.absent ?? [], ...absent])].sort();
  const value = [head, ...names.map(encodeName)].join(" ");
  // A partial list would clear the members that it omits.
  const isComplete = earlier?.absent.length !== 0 &&
    new TextEncoder().encode(value).length <= LABEL_BYTES_MAX;
  return createLabelCommand(DETAILS_LABEL, isComplete ? value : head);
}

/** Returns the command that dismisses an election and all earlier ones. */
export function createDismissalCommand(election: ForcedElection): Command {
  return createLabelCommand(DISMISSAL_LABEL, toKey(election));
}

function toKey({ term, last }: ForcedElection): string {
  return `${term}:${last.index}`;
}

function encodeName(name: string): string {
  return name.replaceAll("%", "%25").replaceAll(" ", "%20");
}

function decodeName(text: string): string {
  return text.replaceAll("%20", " ").replaceAll("%25", "%");
}
