/**
 * What replicas must have in common at the end of a run: the records that were
 * promised, the same entries byte for byte, the same state.
 */
import { isProglogError } from "../../../core/errors.ts";
import { logIndex } from "../../../core/ids.ts";
import { Log } from "../../../core/log/log.ts";
import { loadState } from "../../../core/replica/stored/applied_state_file.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import { readValues } from "./replica_node.ts";
import type { Truth } from "../world/truth.ts";

/** In an entry (core/log/entry.ts). */
const CARRIED_AT = 22;

/** One history, all that was acknowledged, no gaps. */
export function checkRecords(
  truth: Truth,
  node: {
    readonly id: string;
    readonly replica:
      | Pick<Replica, "lowestOffset" | "nextOffset" | "read">
      | undefined;
  },
): void {
  const { replica } = node;
  if (replica === undefined) return fail(`Convergence: ${node.id} is not up`);
  const { lowestOffset, nextOffset } = replica;
  const values = new Map<number, string>();
  for (const record of readValues(replica, lowestOffset)) {
    truth.saw(record, node.id);
    values.set(record.offset, record.value);
  }
  if (values.size !== nextOffset - lowestOffset) {
    fail(`Gapless: ${node.id} has ${values.size} of ${nextOffset}`);
  }
  truth.checkComplete(values, { start: lowestOffset, node: node.id });
}

/**
 * Entries byte for byte, and the replicated state, after an orderly end. Resolves to
 * how many entries hold records that were carried forward.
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
    // Damage in entries that the others have dropped is never repaired.
    const from = isDamagedBefore(sharedFrom, log) ? sharedFrom : log.firstIndex;
    for (const [index, entry] of rawEntries(log, from)) {
      const bytes = entry.toString();
      const known = entries.get(index) ?? bytes;
      entries.set(index, known);
      if (entry[CARRIED_AT] === 1) carriedCount += 1;
      if (known !== bytes) fail(`Replicas: ${id} has another entry ${index}`);
    }
    const file = { directory, name: "checkpoint" };
    const state = loadState(copy, file);
    states.set(
      id,
      JSON.stringify([state?.lastIncluded, state?.sections.toString()]),
    );
  }
  if (new Set(states.values()).size > 1) {
    fail(`State: ${[...states].join(" | ")}`);
  }
  return carriedCount;
}

/** Throws where there is damage behind that. */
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

/** Without what belongs to their place in a file. */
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
