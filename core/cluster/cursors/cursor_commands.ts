/**
 * The commands that change cursors (the named, stored read positions of
 * consumers). Commands are stored in log entries, so the layouts are permanent.
 */
import {
  convert,
  decode,
  encode,
  type Layout,
  listToEnd,
  optionalVarint,
  struct,
  text,
  trailing,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { LOG_ID } from "../logs/log_commands.ts";

/** The log and the name that identify a cursor. */
export type CursorRef = Pick<CursorCommit, keyof typeof CURSOR_FIELDS>;

/** A request to advance a cursor. */
export type CursorCommit = ValueOf<typeof COMMIT>;

/** A command for the cursors section. */
export type CursorCommand = ValueOf<typeof COMMAND>;

/** The fields of a `CursorRef`. */
export const CURSOR_FIELDS = {
  logId: LOG_ID,
  /** The cursor's name. It satisfies `isShortName`, which the API enforces. */
  name: text,
} as const;

const COMMIT = struct({
  ...CURSOR_FIELDS,
  /** Epoch of the lease under which the records were read, or 0 without a lease. */
  epoch: varint,
  /** The first offset that has not been processed. */
  offset: varint,
});

/** A last string that takes no bytes if it is empty or undefined. */
const TRAILING_TEXT: Layout<string | undefined> = convert(trailing(text), {
  toStored: (value: string | undefined) => value || undefined,
  fromStored: (stored) => stored ?? "",
});

const COMMAND = union({
  /** Creates the cursor, or updates its retention hold without changing its offset. */
  put: variant(1, {
    ...CURSOR_FIELDS,
    offset: varint,
    /**
     * The amount of unread data that the cursor protects from retention, or
     * undefined for no change.
     */
    holdBytesMax: optionalVarint,
    /** Certificate subject of the creator, if known. */
    createdBy: TRAILING_TEXT,
  }),
  commit: variant(2, { commits: listToEnd(COMMIT) }),
  reset: variant(3, {
    ...CURSOR_FIELDS,
    offset: varint,
    /** The offset that the cursor must have, if any. */
    expectedOffset: trailing(varint),
  }),
  delete: variant(4, CURSOR_FIELDS),
  acquire: variant(5, {
    ...CURSOR_FIELDS,
    /** Display name of the consumer that requests the lease. */
    holder: text,
    leaseMs: varint,
    /**
     * The epoch that the caller last saw. The command is rejected if the epoch
     * has changed, so only one of two concurrent requests succeeds.
     */
    expectedEpoch: varint,
  }),
  release: variant(6, { ...CURSOR_FIELDS, epoch: varint }),
});

/** Encodes a cursor command. */
export function encodeCursorCommand(command: CursorCommand): Uint8Array {
  return encode(COMMAND, command);
}

/** Decodes a cursor command. Throws `corrupt` if it is malformed. */
export function decodeCursorCommand(bytes: Uint8Array): CursorCommand {
  return decode(COMMAND, bytes, "a cursor command");
}
