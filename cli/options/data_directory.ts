/**
 * Where an agent keeps its data when nobody says where, and where it finds what an
 * earlier version left at the default of its time.
 */
import { join } from "node:path";
import { isProglogError } from "../../core/errors.ts";
import { createDisk } from "../../net/os/disk.ts";
import { isThere } from "../../net/os/files.ts";
import { readIdentity } from "../../core/node/node_file.ts";
import {
  type Environment,
  stateDirectory,
} from "../../net/settings/sources.ts";

export { stateDirectory };

/** What a data directory has, of any version. */
const TRACES = ["node", "groups", "logs"];

/**
 * As the XDG base directories have it: never in the directory of certificates,
 * which is copied from node to node, nor below /tmp, which may be emptied.
 */
export function defaultDataDirectory(env: Environment): string {
  return join(stateDirectory(env), "proglog");
}

export interface FoundData {
  readonly directory: string;
  /** What to say about data at the default of earlier versions. */
  readonly remarks: readonly string[];
}

/** For an agent that was not told: an update of the program must not lose its log. */
export function findData(env: Environment): FoundData {
  const directory = defaultDataDirectory(env);
  const former = join(env("HOME") || "/", ".proglog", "data");
  if (!hasData(former)) return { directory, remarks: [] };
  if (hasData(directory)) {
    const remark =
      `ignoring the data of an earlier version in ${former}, because ${directory} also contains data`;
    return { directory, remarks: [remark] };
  }
  const remark =
    `the data is in ${former}, the default of earlier versions: move it to ${directory} while the agent is stopped, or set --data-dir`;
  return { directory: former, remarks: [remark] };
}

/**
 * Throws where the data of the agent on this machine is of another version: then
 * that is why none answers.
 */
export function refuseOtherVersion(env: Environment): void {
  const { directory } = findData(env);
  try {
    readIdentity({ disk: createDisk(), directory });
  } catch (error) {
    const isOther = isProglogError(error) &&
      /^(older|newer)_format$/.test(`${error.details["kind"]}`);
    if (isOther || !isProglogError(error)) throw error;
  }
}

function hasData(directory: string): boolean {
  return TRACES.some((name) => isThere(join(directory, name)));
}
