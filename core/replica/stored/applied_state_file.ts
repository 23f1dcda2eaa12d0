/**
 * Reads and atomically replaces the files that hold a replica's applied state:
 * the base snapshot and the checkpoint. core/cluster/applied_state.ts defines
 * their format.
 */
import { splitIntoSteps } from "../../bytes/byte_steps.ts";
import {
  type AppliedState,
  decodeState,
  encodeStateParts,
} from "../../cluster/applied_state.ts";
import { replaceFileWith } from "../../disk/directories.ts";
import type { Disk, DiskFile } from "../../env.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";
import { finishSteps, type Steps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";

/**
 * The file name of the base snapshot, which holds the state at the start of the
 * log.
 */
export const BASE_FILE_NAME = "base";
/**
 * The file name of the checkpoint, a later state that shortens replay at
 * startup.
 */
export const CHECKPOINT_FILE_NAME = "checkpoint";

/** The location of a state file. */
interface StateFileLocation {
  readonly directory: string;
  readonly name: string;
}

/** Atomically and durably replaces a state file, in time slices if there is a `slicer`. */
export function saveState(
  disk: Disk,
  { directory, name, slicer }: StateFileLocation & {
    readonly slicer?: TimeSlicer | undefined;
  },
  state: AppliedState,
): Promise<void> {
  return replaceFileWith(disk, `${directory}/${name}`, async (file) => {
    const steps = writeState(file, state);
    if (slicer === undefined) finishSteps(steps);
    else await slicer.run(steps);
  });
}

function* writeState(file: DiskFile, state: AppliedState): Steps {
  let position = 0;
  for (const piece of splitIntoSteps(yield* encodeStateParts(state))) {
    file.writeAt(piece, position);
    position += piece.length;
    yield;
  }
}

/**
 * Reads a state file, or returns undefined if it does not exist. Throws
 * `corrupt` if it is damaged.
 */
export function loadState(
  disk: Disk,
  file: StateFileLocation,
): AppliedState | undefined {
  const path = `${file.directory}/${file.name}`;
  const bytes = readFileTolerant(disk, path);
  return bytes && decodeState(bytes, path);
}
