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
import { whileWarm } from "../world/cold_reads.ts";
import { readValues } from "./replica_node.ts";
import type { HistoryChecker } from "../world/history_checker.ts";

/**
 * The position of the "carried forward" flag in an entry (see
 * core/log/entry.ts).
 */
const CARRIED_AT = 22;

/**
 * Checks that a node's records match the history, include every acknowledged
 * record and have no gaps.
 */
export function checkRecords(
  history: HistoryChecker,
  node: {
    readonly id: string;
    readonly disk: MemoryDisk;
    readonly replica:
      | Pick<Replica, "lowestOffset" | "nextOffset" | "read">
      | undefined;
  },
): void {
  const { replica } = node;
  if (replica === undefined) return fail(`Convergence: ${node.id} is not up`);
  const { lowestOffset, nextOffset } = replica;
  const values = new Map<number, string>();
  for (
    const record of whileWarm(node.disk, readValues(replica, lowestOffset))
  ) {
    history.recordRead(record, node.id);
    values.set(record.offset, record.value);
  }
  if (values.size !== nextOffset - lowestOffset) {
    fail(
      `No gaps: ${node.id} has ${values.size} records between offsets ${lowestOffset} and ${nextOffset}`,
    );
  }
  history.checkComplete(values, { start: lowestOffset, node: node.id });
}

/**
 * Checks that cleanly stopped replicas have byte-identical entries and the same
 * replicated state. Returns the number of entries, over all nodes, that hold
 * records that were carried forward.
 */
export async function checkReplicas(
  nodes: readonly { readonly id: string; readonly disk: MemoryDisk }[],
  directory: string,
): Promise<number> {
  let carriedCount = 0;
  const entries = new Map<number, string>();
  const states = new Map<string, string>();
  const opened = await Promise.all(nodes.map(async ({ id, disk }) => {
    const copy = disk.clone();
    const { log } = await Log.open({
      disk: copy,
      directory: `${directory}/log`,
      random: new SeededRandom(1),
    });
    return { id, copy, log };
  }));
  const sharedFrom = Math.max(...opened.map(({ log }) => log.firstIndex));
  for (const { id, copy, log } of opened) {
    // Corrupt entries that the other nodes have dropped are never repaired.
    const from = isDamagedBefore(sharedFrom, log) ? sharedFrom : log.firstIndex;
    for (const [index, entry] of rawEntries(log, from)) {
      const bytes = entry.toString();
      const known = entries.get(index) ?? bytes;
      entries.set(index, known);
      if (entry[CARRIED_AT] === 1) carriedCount += 1;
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
  return carriedCount;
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
