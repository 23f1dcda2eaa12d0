/**
 * The final checks of a run. All replicas must have every acknowledged record,
 * byte-identical entries and the same replicated state.
 */
import { isProglogError } from "../../../core/errors.ts";
import { logIndex } from "../../../core/ids.ts";
import { Log } from "../../../core/log/log.ts";
import { loadState } from "../../../core/replica/stored/applied_state_file.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import { type LogSource, scanLog } from "../world/log_reads.ts";
import type { HistoryChecker } from "../world/history_checker.ts";

/** A node whose records are checked. */
export interface CheckedNode {
  readonly id: string;
  readonly disk: MemoryDisk;
  readonly replica: Replica | undefined;
  /** Whether a fault has damaged or removed durable data. */
  readonly hasDamagedFiles?: boolean;
}

/**
 * Checks that a node's records of a log match the history, include every
 * acknowledged record and have no gaps. The simulation must keep running,
 * because reads from packs take virtual time.
 */
export async function checkRecords(
  history: HistoryChecker,
  { id, disk, replica }: CheckedNode,
  log: LogSource["log"] | undefined = replica,
): Promise<void> {
  if (log === undefined) return fail(`Convergence: ${id} is not up`);
  // Clients may append more records during the scan.
  const end = history.knownEnd;
  const { stableOffset } = log;
  const values = new Map<number, string>();
  await scanLog(
    { disk, log },
    {
      onRecord: (record) => {
        history.recordRead(record, id);
        values.set(record.offset, record.value);
      },
    },
  );
  // Retention may have deleted records during the scan.
  const { lowestOffset } = log;
  for (const offset of values.keys()) {
    if (offset < lowestOffset) values.delete(offset);
  }
  const scanEnd = Math.max(stableOffset, lowestOffset + values.size);
  for (let offset: number = lowestOffset; offset < scanEnd; offset++) {
    if (!values.has(offset)) fail(`No gaps: ${id} lacks offset ${offset}`);
  }
  history.checkComplete(values, { start: lowestOffset, end, node: id });
}

/**
 * Returns the reason why a node's work on packs has not finished, or undefined
 * if it has.
 */
export function findPackProblem(
  { id, disk, replica }: CheckedNode,
): string | undefined {
  if (replica === undefined) return `${id} is not up`;
  const status = replica.packStatus;
  const fileBytes = disk.paths().filter((path) => path.includes("/packs/"))
    .reduce((sum, path) => sum + disk.contentOf(path).length, 0);
  const problems = {
    "has an old manifest": !status.isCurrent,
    "has damaged packs": status.damagedPacks.length > 0,
    "lacks records": replica.stats.gap !== undefined,
    "has not completed the erasure": !status.isErasedLocally,
    "has segments that are due to be packed": status.backlogBytes > 0,
    "has packs that are not in the archive": status.unmovedBytes > 0,
    "is running a job": status.runningJob !== undefined,
    // Exemption: without a manifest, a node keeps its files in case it is to be
    // sent one.
    "has other pack files than its manifest lists":
      status.manifestName !== "" && fileBytes !== status.localBytes,
  };
  const [problem] = Object.entries(problems).find(([, isSo]) => isSo) ?? [];
  return problem && `${id} ${problem} (last error: ${status.lastError})`;
}

/**
 * Checks that cleanly stopped replicas have byte-identical entries and the same
 * replicated state.
 */
export async function checkReplicas(
  nodes: readonly Omit<CheckedNode, "replica">[],
  directory: string,
): Promise<void> {
  const entries = new Map<number, string>();
  const states = new Map<string, string>();
  const opened = await Promise.all(
    nodes.map(async ({ id, disk, hasDamagedFiles }) => {
      const copy = disk.clone();
      const { log } = await Log.open({
        disk: copy,
        directory: `${directory}/log`,
        random: new SeededRandom(1),
      });
      return { id, copy, log, hasDamagedFiles };
    }),
  );
  const sharedFrom = Math.max(...opened.map(({ log }) => log.firstIndex));
  for (const { id, copy, log, hasDamagedFiles } of opened) {
    // Exemption: corrupt entries that the other nodes have dropped are never
    // repaired.
    const isExcused = hasDamagedFiles && isDamagedBefore(sharedFrom, log);
    const from = isExcused ? sharedFrom : log.firstIndex;
    for (const [index, entry] of rawEntries(log, from)) {
      const bytes = entry.toString();
      const known = entries.get(index) ?? bytes;
      entries.set(index, known);
      if (known !== bytes) fail(`Replicas: entry ${index} differs on ${id}`);
    }
    const file = { directory, name: "checkpoint" };
    const state = loadState(copy, file);
    states.set(
      id,
      JSON.stringify([state?.lastIncluded, state?.sections.toString()]),
    );
  }
  if (new Set(states.values()).size > 1) {
    fail(`Replicated state differs: ${[...states].join(" | ")}`);
  }
}

/**
 * Reports whether the log is corrupt before `index`. Throws if it is corrupt at
 * or after `index`.
 */
function isDamagedBefore(index: number, log: Log): boolean {
  for (const _ of rawEntries(log, index));
  try {
    for (const _ of rawEntries(log));
    return false;
  } catch (error) {
    if (isProglogError(error, "corrupt")) return true;
    throw error;
  }
}

/**
 * Yields the index and bytes of each entry, with the fields that depend on its
 * file position zeroed.
 */
function* rawEntries(
  log: Log,
  first: number = log.firstIndex,
): Generator<[number, Uint8Array]> {
  for (let from = first; from <= log.lastIndex; from++) {
    const read = log.entriesFrom({
      from: logIndex(from),
      bytesMax: 1,
      countMax: 1,
    });
    const bytes = read?.bytes.slice() ?? new Uint8Array(0);
    bytes.fill(0, 8, 16);
    yield [from, bytes];
  }
}
