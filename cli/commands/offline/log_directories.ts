/** Locates the logs that the subcommands of `proglog repair` work on. */
import { join } from "node:path";
import { FORMAT_1_LOG_DIRECTORY } from "../../../core/node/node_file.ts";
import { isSystemName } from "../../../core/disk/system_files.ts";
import { listNames } from "../../../net/os/files.ts";

/**
 * Returns the segment directories under `directory`: DIR/groups/NAME/log,
 * DIR/log, or DIR itself.
 */
export function findLogDirectories(directory: string): string[] {
  const groups = join(directory, "groups");
  const names = listNames(groups)?.filter((name) =>
    !isSystemName(name) && listNames(join(groups, name)) !== undefined
  );
  if (names !== undefined) {
    return names.map((name) => join(groups, name, "log"));
  }
  // Also try the directory of the legacy data format 1, so that the command
  // fails with a hint to run `repair upgrade`.
  const legacy = join(directory, FORMAT_1_LOG_DIRECTORY, "log");
  const current = join(directory, "log");
  return [
    [legacy, current].find((path) => listNames(path) !== undefined) ??
      directory,
  ];
}
