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
import { crc32 } from "../../../core/crc32.ts";
import { replaceFileDurably } from "../../../core/directories.ts";
import type { Disk } from "../../../core/env.ts";
import type { Host } from "../host.ts";
import type { VoterChoice } from "./bootstrap_rules.ts";

const FILE_NAME = "first_voters";
const HEADER_PATTERN = /^proglog-first-voters 1 ([0-9a-f]{8})\n/;
const FILE_BYTES_MAX = 64 * 1024;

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
  const text = readText(disk, path);
  const [header = "", checksum] = HEADER_PATTERN.exec(text) ?? [];
  const body = text.slice(header.length);
  if (checksum === computeChecksum(body)) return JSON.parse(body);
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
  const text = `proglog-first-voters 1 ${computeChecksum(body)}\n${body}`;
  const bytes = new TextEncoder().encode(text);
  return replaceFileDurably(disk, `${directory}/${FILE_NAME}`, bytes);
}

function computeChecksum(text: string): string {
  return crc32(new TextEncoder().encode(text)).toString(16).padStart(8, "0");
}

function readText(disk: Disk, path: string): string {
  const file = disk.open(path, "existing");
  try {
    const bytes = new Uint8Array(Math.min(file.size(), FILE_BYTES_MAX));
    file.readAt(bytes, 0);
    return new TextDecoder().decode(bytes);
  } finally {
    file.close();
  }
}
