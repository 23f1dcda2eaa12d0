/**
 * Types for the source and the target of `proglog copy`, and functions that
 * look up their logs.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogInfo, ProglogClient } from "../../../net/client/mod.ts";

/** The client methods that a copy uses. */
export type CopyClient =
  & Pick<ProglogClient, "consume" | "produce" | "topics">
  & {
    readonly logs: Pick<
      ProglogClient["logs"],
      "alter" | "create" | "describe" | "getStreamBase"
    >;
    readonly queues: Pick<ProglogClient["queues"], "list" | "schedules">;
  };

/** A log name and a client of its cluster. */
export interface CopySide {
  readonly client: CopyClient;
  readonly log: string;
}

/** The source or target of a copy, with the current metadata of its log. */
export interface DescribedSide extends CopySide {
  readonly info: LogInfo;
}

/** Describes a log, or returns undefined if it does not exist. */
export async function findLog(
  { client, log }: CopySide,
): Promise<LogInfo | undefined> {
  try {
    return await client.logs.describe(log);
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

/**
 * Describes a log, and throws `not_found` unless it exists and has the given
 * ID. Requests address logs by name, and after a rename or a deletion the name
 * may refer to another log.
 */
export async function describeSameLog(
  side: CopySide,
  { role, id }: { readonly role: "source" | "target"; readonly id: number },
): Promise<LogInfo> {
  const info = await findLog(side);
  if (info?.id === id) return info;
  const replacementNote = info === undefined
    ? ""
    : ", and another topic has its name";
  throw new ProglogError(
    "not_found",
    `Cannot continue the copy: the ${role} topic "${side.log}" was deleted or renamed${replacementNote}`,
    { details: { kind: "copy_log_gone", log: side.log } },
  );
}
