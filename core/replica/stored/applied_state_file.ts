/**
 * The applied state as a file that is replaced as a whole: the base and the
 * checkpoint of a replica. Its layout is core/cluster/applied_state.ts.
 */
import {
  type AppliedState,
  decodeState,
  encodeState,
} from "../../cluster/applied_state.ts";
import { replaceFileDurably } from "../../directories.ts";
import type { Disk } from "../../env.ts";

/** The snapshot with which the log begins. */
export const BASE_NAME = "base";
export const CHECKPOINT_NAME = "checkpoint";

interface StateFileName {
  readonly directory: string;
  readonly name: string;
}

/** Replaces the file durably. */
export function saveState(
  disk: Disk,
  { directory, name }: StateFileName,
  state: AppliedState,
): Promise<void> {
  return replaceFileDurably(disk, `${directory}/${name}`, encodeState(state));
}

/** Undefined where there is no file. Throws `corrupt`. */
export function loadState(
  disk: Disk,
  file: StateFileName,
): AppliedState | undefined {
  const path = `${file.directory}/${file.name}`;
  if (!disk.exists(path)) return undefined;
  const handle = disk.open(path, "existing");
  try {
    const bytes = new Uint8Array(handle.size());
    handle.readAt(bytes, 0);
    return decodeState(bytes, path);
  } finally {
    handle.close();
  }
}
