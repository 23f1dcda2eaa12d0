/** Warns of files that a restore as root leaves unusable by an agent of another user. */
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { quoteForShell } from "../../text/command_line.ts";

/** The user and the group of a file. */
interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** The directories to which a restore may have written. */
interface RestoredPaths {
  /** The data directory. */
  readonly directory: string;
  /** The folders of the old and the new cluster in a directory archive. */
  readonly prefixes: readonly string[];
}

/**
 * Returns the warning for a restore that has run as root, if one of its directories or the
 * parent of the data directory belongs to another user. That user probably runs the agent.
 */
export function findOwnerWarning(
  { directory, prefixes }: RestoredPaths,
  getOwner: (path: string) => Owner | undefined = readOwner,
): string | undefined {
  const paths = [directory, ...prefixes].filter((path) =>
    getOwner(path) !== undefined
  );
  const owner = [directory, dirname(directory), ...prefixes].map((path) =>
    getOwner(path)
  )
    .find((owner) => owner !== undefined && owner.uid !== 0);
  if (owner === undefined) return undefined;
  return `warning: the restored files belong to root. If the agent runs as user ${owner.uid}, first run \`chown -R ${owner.uid}:${owner.gid} ${
    paths.map(quoteForShell).join(" ")
  }\``;
}

function readOwner(path: string): Owner | undefined {
  return statSync(path, { throwIfNoEntry: false });
}
