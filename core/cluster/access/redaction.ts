/** Describes stored commands for dumps, without the hashes of credentials. */
import { decode } from "../../bytes/layout.ts";
import { isProglogError } from "../../errors.ts";
import { COMMAND } from "./codec.ts";
import { formatGrant } from "./notation.ts";
import type { AccessChange } from "./types.ts";
import { describeEntry } from "./validation.ts";
import { ACCESS, RESTORE } from "../section_tags.ts";

/** The code of the restore command that uploads a part of a backup's state. */
const RESTORE_PART = 1;

/** The printable form of a command. */
export interface RedactedCommand {
  /** The command in hex. If it is redacted, only the tag of its section remains. */
  readonly hex: string;
  readonly redacted?: true;
  /** Descriptions of the changes of access. */
  readonly access?: readonly string[];
}

/** Returns the printable form of the metadata of a control entry. */
export function redactCommand(metadata: Uint8Array): RedactedCommand {
  const [section, code] = metadata;
  const tagOnly = {
    hex: metadata.subarray(0, 1).toHex(),
    redacted: true,
  } as const;
  if (section === RESTORE && code === RESTORE_PART) return tagOnly;
  if (section !== ACCESS) return { hex: metadata.toHex() };
  try {
    const { changes } = decode(
      COMMAND,
      metadata.subarray(1),
      "an access command",
    );
    return { ...tagOnly, access: changes.map(describeChange) };
  } catch (error) {
    // A later version may have written the command.
    if (!isProglogError(error, "corrupt")) throw error;
    return tagOnly;
  }
}

function describeChange({ operation, entry }: AccessChange): string {
  if (entry.kind === "grant") return `${operation} ${formatGrant(entry)}`;
  const isRevoked = "isRevoked" in entry && entry.isRevoked;
  const text = `${isRevoked ? "revoke" : operation} ${describeEntry(entry)}`;
  if (entry.kind === "membership") return `${text} in the role ${entry.role}`;
  return entry.kind === "user" && operation !== "remove"
    ? `${text}, ${entry.state}`
    : text;
}
