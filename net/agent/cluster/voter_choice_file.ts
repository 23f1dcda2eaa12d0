/**
 * Stores the initial voters that a node with --bootstrap-expect has agreed to.
 * Another node may bootstrap a cluster on the strength of that agreement, so it
 * must survive a restart. The file is ignored once the node has Raft entries.
 *
 * The file is replaced atomically. Its format is:
 *
 *   proglog-first-voters 1 CRC\n     CRC-32 of the rest, as 8 hex digits
 *   {"expectedCount":N,"voters":[{"id":ID,"name":NAME},...]}\n
 */
import { replaceFileDurably } from "../../../core/disk/directories.ts";
import type { Disk } from "../../../core/env.ts";
import type { Host } from "../host.ts";
import type { VoterChoice } from "./bootstrap_rules.ts";
import { encodeCheckedText, readCheckedText } from "./checked_text_file.ts";

const FILE_NAME = "first_voters";
const FORMAT = "proglog-first-voters 1";

/**
 * Returns the choice stored in a data directory, or undefined if there is none.
 * A corrupt file is logged and otherwise ignored.
 */
export function readVoterChoice(
  { disk, logger }: Pick<Host, "disk" | "logger">,
  directory: string,
): VoterChoice | undefined {
  const path = `${directory}/${FILE_NAME}`;
  if (!disk.exists(path)) return undefined;
  const body = readCheckedText(disk, { path, format: FORMAT });
  if (body !== undefined) return JSON.parse(body);
  logger.warn("ignoring the corrupt file of first voters", { file: path });
  return undefined;
}

/** Durably stores a choice. Rejects with `disk_full` or `disk_failed`. */
export function writeVoterChoice(
  disk: Disk,
  directory: string,
  choice: VoterChoice,
): Promise<void> {
  const body = `${JSON.stringify(choice)}\n`;
  const bytes = new TextEncoder().encode(encodeCheckedText(FORMAT, body));
  return replaceFileDurably(disk, `${directory}/${FILE_NAME}`, bytes);
}
