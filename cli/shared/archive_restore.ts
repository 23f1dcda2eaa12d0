/** Recognizes `proglog backup restore URL`, which contacts no agent without --topic. */
import type { AnyCommand } from "../options/commander.ts";

/** Matches the URL of an archive, as opposed to the path of a file. */
const URL_PATTERN = /^[a-z][a-z0-9+]*:\/\//i;

/** Reports whether an argument is the URL of an archive. */
export function isArchiveUrl(argument: string): boolean {
  return URL_PATTERN.test(argument);
}

/** Reports whether a parsed command restores from an archive. */
export function isArchiveRestore(command: AnyCommand): boolean {
  return command.name() === "restore" &&
    isArchiveUrl(command.args[0] ?? "");
}

/** Reports whether a parsed command restores a whole cluster from an archive. */
export function isOfflineRestore(command: AnyCommand): boolean {
  const { topic, log } = command.opts() as { topic?: unknown; log?: unknown };
  return isArchiveRestore(command) && (topic ?? log) === undefined;
}
