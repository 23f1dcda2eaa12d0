/**
 * Chooses the default data directory of an agent, taking into account data that
 * an earlier version left in its own default location.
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

/** Entries whose presence identifies a data directory of any version. */
const TRACES = ["node", "groups", "logs"];

/**
 * Returns the default data directory, following the XDG Base Directory
 * Specification. It is separate from the config directory, which gets copied
 * between nodes, and is not under /tmp, which may be cleared.
 */
export function defaultDataDirectory(env: Environment): string {
  return join(stateDirectory(env), "proglog");
}

/** The result of {@link findData}. */
export interface FoundData {
  readonly directory: string;
  /** Warnings about data in the legacy default directory. */
  readonly remarks: readonly string[];
}

/**
 * Returns the data directory to use when --data-dir is not set. It is the
 * legacy default if only that directory has data, so that an upgrade does not
 * lose the log.
 */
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
 * Throws if the local data directory has an older or newer format. Used to
 * explain why no local agent is running.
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
