/**
 * Chooses the default data directory of an agent, taking into account data that
 * an earlier version left in its own default location.
 */
import { join } from "node:path";
import { isProglogError } from "../../core/errors.ts";
import { createDisk } from "../../net/os/disk.ts";
import { pathExists } from "../../net/os/files.ts";
import { readIdentity } from "../../core/node/node_file.ts";
import {
  type Environment,
  stateDirectory,
} from "../../net/settings/sources.ts";

export { stateDirectory };

/**
 * The names of the directory entries that identify a data directory of any
 * version.
 */
const DATA_MARKERS = ["node", "groups", "logs"];

/**
 * Returns the default data directory, following the XDG Base Directory
 * Specification. It is separate from the config directory, which gets copied
 * between nodes, and is not under /tmp, which may be cleared.
 */
export function defaultDataDirectory(env: Environment): string {
  return join(stateDirectory(env), "proglog");
}

/** The result of {@link chooseDataDirectory}. */
export interface DataDirectoryChoice {
  readonly directory: string;
  /** Warnings about data in the legacy default directory. */
  readonly warnings: readonly string[];
}

/**
 * Returns the data directory to use when --data-dir is not set. It is the
 * legacy default if only that directory has data, so that an upgrade does not
 * lose the log.
 */
export function chooseDataDirectory(env: Environment): DataDirectoryChoice {
  const directory = defaultDataDirectory(env);
  const legacyDirectory = join(env("HOME") || "/", ".proglog", "data");
  if (!hasData(legacyDirectory)) return { directory, warnings: [] };
  if (hasData(directory)) {
    const warning =
      `ignoring the data of an earlier version in ${legacyDirectory}, because ${directory} also contains data`;
    return { directory, warnings: [warning] };
  }
  const warning =
    `the data is in ${legacyDirectory}, the default of earlier versions: move it to ${directory} while the agent is stopped, or set --data-dir`;
  return { directory: legacyDirectory, warnings: [warning] };
}

/**
 * Throws if the local data directory has an older or newer format. Used to
 * explain why no local agent is running.
 */
export function checkDataFormat(env: Environment): void {
  const { directory } = chooseDataDirectory(env);
  try {
    readIdentity({ disk: createDisk(), directory });
  } catch (error) {
    const isOtherFormat = isProglogError(error) &&
      /^(older|newer)_format$/.test(`${error.details["kind"]}`);
    if (isOtherFormat || !isProglogError(error)) throw error;
  }
}

function hasData(directory: string): boolean {
  return DATA_MARKERS.some((name) => pathExists(join(directory, name)));
}
