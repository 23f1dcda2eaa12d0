/**
 * Reproduces what versions 0.1.0 and 0.2.0 did on a full disk, in the directory
 * of a stopped replica: it moves the base past segments that may hold live
 * records. The next start removes those segments.
 */
import { emptyState, encodeState } from "../../core/cluster/applied_state.ts";
import { type SectionOptions, Sections } from "../../core/cluster/sections.ts";
import type { LogIndex } from "../../core/ids.ts";
import { Log } from "../../core/log/log.ts";
import {
  BASE_FILE_NAME,
  loadState,
} from "../../core/replica/stored/applied_state_file.ts";
import { Replay } from "../../core/replica/stored/replay.ts";
import { finishSteps } from "../../core/timing/steps.ts";
import { SeededRandom } from "../sim/world/random.ts";
import type { MemoryDisk } from "./memory_disk.ts";

/**
 * Moves the base to the end of a sealed, committed segment. `pick` chooses
 * among the last indexes of those segments. Returns false if there is none.
 */
export async function deleteLocally(
  disk: MemoryDisk,
  { directory, commitIndex, pick, sections = {} }: {
    directory: string;
    commitIndex: number;
    pick: (lastIndexes: LogIndex[]) => LogIndex;
    sections?: SectionOptions;
  },
): Promise<boolean> {
  const copy = disk.clone();
  const base = loadState(copy, { directory, name: BASE_FILE_NAME }) ??
    emptyState();
  const { log } = await Log.open({
    disk: copy,
    directory: `${directory}/log`,
    random: new SeededRandom(1),
  });
  const lastIndexes = log.segmentStats().slice(0, -1)
    .map(({ lastIndex }) => lastIndex)
    .filter((index) => index > base.lastIncluded.index && index <= commitIndex);
  if (lastIndexes.length === 0) return false;
  const replay = finishSteps(Replay.start(base, new Sections(sections)));
  replay.advanceTo(log, pick(lastIndexes));
  const state = encodeState({
    reason: "trimmed",
    lastIncluded: replay.lastReplayed,
    configurations: replay.configurations.slice(-1),
    sections: replay.sections.encode(),
  });
  disk.put(`${directory}/${BASE_FILE_NAME}`, state);
  return true;
}
