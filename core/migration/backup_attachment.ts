/**
 * Decodes the attachment in the state of a backup file. A client rejects a section that
 * it does not know, so agents up to version 0.9.0 gave an older client only its own
 * sections. They attached the whole state to the restore section, which every client
 * saved unchanged:
 * ```
 * | feature level of the client, varint | state (section_codec.ts) to the end |
 * ```
 * The attached state is that of all logs, whichever the client selected. It lacks the
 * sections of the producers, the restore, the level and the storage.
 */
import { ByteReader } from "../bytes/byte_codec.ts";

/** The highest section tag that a client of each level knows, from level 1. */
const LAST_KNOWN_TAGS: readonly number[] = [
  4,
  5,
  6,
  7,
  9,
  9,
  9,
  9,
  11,
  11,
  21,
  22,
  23,
  24,
  25,
];
/** The level from which a client decodes an access section that has a setting. */
const ACCESS_SETTING_LEVEL = 14;
/** The last level without an access section. */
const LEVEL_BEFORE_ACCESS = 11;

/** A decoded attachment. */
export interface Attachment {
  /** The level of the client that wrote the file. */
  readonly clientLevel: number;
  /** The encoded state of the cluster. */
  readonly state: Uint8Array;
}

/** Decodes an attachment. Throws `corrupt` if it is malformed. */
export function decodeAttachment(bytes: Uint8Array): Attachment {
  const reader = new ByteReader(bytes, "the attachment of a backup");
  const clientLevel = reader.varint();
  if (LAST_KNOWN_TAGS[clientLevel - 1] === undefined) {
    reader.fail(`no client of level ${clientLevel} received one`);
  }
  return { clientLevel, state: reader.rest() };
}

/**
 * Returns the highest tag of the sections that the client saved itself. The later ones
 * are only in the attachment. `hasAccessSetting` describes the attached state.
 */
export function getLastSavedTag(
  { clientLevel }: Attachment,
  { hasAccessSetting }: { readonly hasAccessSetting: boolean },
): number {
  const level = hasAccessSetting && clientLevel < ACCESS_SETTING_LEVEL
    ? Math.min(clientLevel, LEVEL_BEFORE_ACCESS)
    : clientLevel;
  return LAST_KNOWN_TAGS[level - 1]!;
}
