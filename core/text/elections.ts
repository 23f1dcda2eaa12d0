/**
 * Describes blocked and forced elections. The agent, the CLI and the console use
 * the same words, so this file must run in a browser.
 */

/** The members that block an election, by name. */
export interface BlockingMembers {
  readonly absent: readonly string[];
  readonly doubtful: readonly string[];
}

/** A possible loss, in the form of the core, of protobuf or of its JSON. */
interface LossReport {
  readonly timeMs: number | bigint | string;
  readonly electionCount: number;
  /** The members that were absent. Empty if they are unknown. */
  readonly absent: readonly string[];
}

/** Describes why an election is blocked. */
export function describeBlockedElection(
  { absent, doubtful }: BlockingMembers,
): string {
  return `the election waits for ${
    absent.join(", ")
  }, which may have the only copy of acknowledged records that ${
    doubtful.join(", ")
  } may have lost`;
}

/** Returns a sentence that tells an operator how to end a blocked election. */
export function getBlockedElectionRemedy({ absent }: BlockingMembers): string {
  return `Start or repair ${
    absent.join(", ")
  }, or give up those records with \`proglog repair force-election\``;
}

/** The voters that cannot take part in an election, by name. */
export interface MissingVoters {
  readonly unreachable: readonly string[];
  /** The voters whose agents run with an empty data directory, and so with a new ID. */
  readonly empty: readonly string[];
}

/** Lists the missing voters by cause. Returns an empty string if there are none. */
export function describeMissingVoters(
  { unreachable, empty }: MissingVoters,
): string {
  return [
    unreachable.length > 0 && `unreachable: ${unreachable.join(", ")}`,
    empty.length > 0 &&
    `cannot vote with an empty data directory: ${empty.join(", ")}`,
  ].filter(Boolean).join("; ");
}

/** Describes a possible loss. */
export function describePossibleLoss(
  { timeMs, electionCount, absent }: LossReport,
): string {
  const elections = electionCount === 1
    ? "a forced election"
    : `${electionCount} forced elections`;
  const members = absent.length === 0 ? "" : ` without ${absent.join(", ")}`;
  const time = Number(timeMs) === 0
    ? ""
    : ` (${new Date(Number(timeMs)).toISOString()})`;
  return `${elections}${members}${time} may have lost acknowledged records`;
}

/** Reports whether a member may have the only copy of the records of a loss. */
export function mayHaveOnlyCopy(
  loss: Pick<LossReport, "absent"> | undefined,
  name: string,
): boolean {
  return loss !== undefined &&
    (loss.absent.length === 0 || loss.absent.includes(name));
}
