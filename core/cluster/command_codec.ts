/**
 * Encodes and decodes a command for the replicated state machine. It is stored
 * as the metadata of a "control" log entry, and starts with the tag of the
 * section (the part of the state) that executes it:
 * ```
 * | section u8, 1 to 255 | bytes to the end |
 * ```
 * The layout is permanent.
 */
import { assert } from "../assert.ts";
import { ProglogError } from "../errors.ts";
import {
  ACCESS_COMMAND_BYTES_MAX,
  ATOMIC_COMMAND_BYTES_MAX,
  COMMAND_BYTES_MAX,
} from "../limits.ts";
import type { Command, SectionTag } from "./replicated_state.ts";
import { ACCESS, ATOMIC_WRITES } from "./section_tags.ts";

/** Encodes a command. Its section and size must be within the limits. */
export function encodeCommand({ section, bytes }: Command): Uint8Array {
  assert(
    section >= 1 && section <= 255,
    `Section tag ${section} is out of range`,
  );
  assert(bytes.length <= getBytesMax(section), "The command is too large");
  const metadata = new Uint8Array(1 + bytes.length);
  metadata[0] = section;
  metadata.set(bytes, 1);
  return metadata;
}

/**
 * Decodes a command and copies its bytes. Throws `corrupt` if it is malformed.
 */
export function decodeCommand(metadata: Uint8Array): Command {
  const section = metadata[0] ?? 0;
  if (section === 0) throw corruptError("has no section");
  if (metadata.length - 1 > getBytesMax(section)) {
    throw corruptError(`has ${metadata.length - 1} bytes`);
  }
  return { section, bytes: metadata.slice(1) };
}

function getBytesMax(section: SectionTag): number {
  return section === ATOMIC_WRITES
    ? ATOMIC_COMMAND_BYTES_MAX
    : getCommandBytesMax(section);
}

/** Returns the maximum size of a command that contains no records. */
export function getCommandBytesMax(section: SectionTag): number {
  return section === ACCESS ? ACCESS_COMMAND_BYTES_MAX : COMMAND_BYTES_MAX;
}

function corruptError(problem: string): ProglogError {
  return new ProglogError("corrupt", `Cannot read a command: it ${problem}`);
}
