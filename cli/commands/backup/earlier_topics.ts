/** Searches an archive for the earlier topics of a name, one of which a restore may mean. */
import { isUnrestorable } from "../../../core/archive/restore_errors.ts";
import type { RestoreReadOptions } from "../../../core/archive/restore_reader.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import {
  ORIGIN_LABEL,
  parseOrigin,
} from "../../../core/cluster/logs/restore_origin.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import {
  type ArchivedState,
  findFirstPoint,
  findLastState,
  type StateSearchOptions,
} from "../../../core/node/archived_state.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import { printNotice } from "../../terminal/output.ts";
import { formatRecordCount } from "../../text/units.ts";

/** The number of restore points that are searched for a topic that was deleted earlier. */
export const EARLIER_POINTS_MAX = 4;
/** Maximum number of topics of one name that an error offers. */
const CHOICES_MAX = 10;
/** The source ID of a restore: the cluster, the entry, the kind or time of the backup, and a log. */
const SOURCE_ID = /-(\d+)-(?:archive|\d+)\.\d+$/;

/** A function that returns the name of a log in the running cluster, if it exists there. */
export type LiveNames = (id: LogId) => string | undefined;

/** A topic that had a name after another one. */
interface Successor {
  readonly partitions: readonly LogState[];
  /** The entry as of which it was restored, or Infinity if that is not known. */
  readonly sourceIndex: number;
}

/**
 * Throws if other topics of the same name were deleted shortly before, unless later ones
 * have all their data. A later one may be a replacement, or the restore of an old state.
 * A topic that still exists under another name does not count.
 */
export async function checkUnambiguous(
  state: ArchivedState,
  name: string,
  { getLiveName, ...options }: RestoreReadOptions & {
    readonly getLiveName: LiveNames;
  },
): Promise<void> {
  const choices = [describeChoice(state, name)];
  const successors: Successor[] = [];
  let found = await findEarlierState(state, name, options);
  while (found !== undefined && choices.length < CHOICES_MAX) {
    const { earlier, successor } = found;
    successors.push(successor);
    const originals = listPartitions(earlier, name);
    const { sections } = earlier;
    const isCovered = successors.some(({ partitions, sourceIndex }) =>
      hasAllRecords(partitions, { originals, sections }) &&
      findLastJobChange(originals, sections) <= sourceIndex
    );
    if (!isCovered && getLiveName(originals[0]!.id) === undefined) {
      choices.unshift(describeChoice(earlier, name));
    }
    found = await findEarlierState(earlier, name, options);
  }
  if (choices.length === 1) return;
  const rest = found === undefined ? "" : ", or --to for an even earlier one";
  throw new ProglogError(
    "invalid_argument",
    `Cannot restore ${
      quoteName(name)
    }: several topics have had this name. Pass ${choices.join(", or ")}${rest}`,
  );
}

/**
 * Resolves to the last state in which another topic had a name, shortly before the topic
 * in `state` got it, and to that successor. It goes by entries, because a clock may have
 * been wrong. It prints a warning if damage ends the search early.
 */
async function findEarlierState(
  state: ArchivedState,
  name: string,
  options: RestoreReadOptions,
): Promise<{ earlier: ArchivedState; successor: Successor } | undefined> {
  const partitions = listPartitions(state, name);
  // The name may be that of a later partition.
  const id = state.sections.logs.findId(name)!;
  const hasName = ({ logs }: Sections): boolean => logs.findId(name) === id;
  let sourceIndex = Infinity;
  const hasOther = ({ logs }: Sections): boolean => {
    // A log names its source only until its restore is complete, which this search passes.
    sourceIndex = Math.min(sourceIndex, readSourceIndex(logs.settings(id)));
    const other = logs.findId(name);
    return other !== undefined && other !== id &&
      !isBeingRestored(logs.settings(other)!);
  };
  const index = await findFirstPoint(hasName, state, options);
  // The original of a restored topic may have been deleted long before.
  const pointsMax = partitions.some(({ labels }) => labels.has(ORIGIN_LABEL))
    ? Infinity
    : EARLIER_POINTS_MAX;
  const earlier = await findRecentState(hasOther, {
    ...options,
    index,
    pointsMax,
    onGap: () => warnOfGap(name),
  });
  return earlier && { earlier, successor: { partitions, sourceIndex } };
}

/** Prints the warning that the search for the earlier topics of a name is incomplete. */
function warnOfGap(name: string): void {
  printNotice(
    `warning: cannot check whether an earlier topic had the name ${
      quoteName(name)
    }, because the archive cannot restore some earlier states. Check that this is the topic that you mean; \`proglog backup restore URL --dry-run\` lists the periods that remain, and \`proglog backup verify --deep\` any damage`,
  );
}

/** Returns the entry as of which a log is being restored, or Infinity. */
function readSourceIndex(log: Pick<LogState, "labels"> | undefined): number {
  for (const label of log?.labels.keys() ?? []) {
    if (!label.startsWith(LOG_SETTINGS.copyPositions.label)) continue;
    const match = SOURCE_ID.exec(label);
    if (match !== null) return Number(match[1]);
  }
  return Infinity;
}

/** Returns the last entry that has written the schedules, job IDs, results or waiting jobs of a topic. */
function findLastJobChange(
  partitions: readonly LogState[],
  { logs }: Sections,
): number {
  return partitions.flatMap(({ id }) => logs.listHidden(id))
    .reduce((last, id) => Math.max(last, logs.get(id)!.lastIndex), 0);
}

/**
 * Reports whether the partitions of a topic were restored from all records of another.
 * A restored partition ends before any aborted records that ended the original.
 */
function hasAllRecords(
  copies: readonly LogState[],
  { originals, sections: { logs, transactions } }: {
    readonly originals: readonly LogState[];
    readonly sections: Sections;
  },
): boolean {
  const origins = copies.map(({ labels }) =>
    parseOrigin(labels.get(ORIGIN_LABEL))
  );
  return originals.every(({ id, nextOffset }, partition) => {
    const isEnd = (offset: number): boolean =>
      offset <= nextOffset &&
      transactions.findVisible(id, offset).from >= nextOffset;
    // A partition without records may still have waiting jobs, unless it never had any.
    // Its ledger may have schedules in any case.
    const isUnused = isEnd(0) && !logs.ledgers.has(id);
    return isUnused ||
      origins[partition]?.ancestors.some(({ firstLogId, endOffset }) =>
        firstLogId === originals[0]!.id && isEnd(endOffset)
      );
  });
}

/** Describes the option that selects a state, and the topic in that state. */
function describeChoice(state: ArchivedState, name: string): string {
  const { lastIndex, timeMs } = state;
  const partitions = listPartitions(state, name);
  const count = partitions
    .reduce((sum, log) => sum + log.nextOffset - log.startOffset, 0);
  const hasLedger = state.sections.logs.ledgers.has(partitions[0]!.id);
  const rest = count === 0 && hasLedger ? " but job data" : "";
  return `--to-entry ${lastIndex} for the one with ${
    formatRecordCount(count)
  }${rest} at ${formatIsoTime(timeMs)}`;
}

/** Like `findLastState`, from an entry. A state that cannot be restored counts as a gap. */
export function findRecentState(
  isWanted: (sections: Sections) => boolean,
  { index, pointsMax, ...options }: StateSearchOptions & {
    readonly index: number;
    readonly pointsMax: number;
  },
): Promise<ArchivedState | undefined> {
  const target = { kind: "entry", index } as const;
  return findLastState(isWanted, { ...options, target }, pointsMax)
    .catch((error) => {
      if (!isUnrestorable(error)) throw error;
      options.onGap?.();
      return undefined;
    });
}

/** Returns the logs of a topic that a state has, in the order of its partitions. */
export function listPartitions(
  { sections: { logs, topics } }: ArchivedState,
  name: string,
): LogState[] {
  return topics.findByLog(logs.findId(name)!)!.topic.logIds.map((id) =>
    logs.get(id)!
  );
}
