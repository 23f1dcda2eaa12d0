/**
 * Reads and atomically replaces the files that hold a replica's applied state:
 * the base snapshot and the checkpoint. core/cluster/applied_state.ts defines
 * their format.
 */
import {
  type AppliedState,
  decodeState,
  encodeState,
} from "../../cluster/applied_state.ts";
import { replaceFileDurably } from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";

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

/** Atomically and durably replaces a state file. */
export function saveState(
  disk: Disk,
  { directory, name }: StateFileLocation,
  state: AppliedState,
): Promise<void> {
  return replaceFileDurably(disk, `${directory}/${name}`, encodeState(state));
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
