/**
 * The section of the replicated state that stores named settings. It is a table whose
 * rows are identified by a log and a name, and map keys to values. The users of a row
 * validate its values, so a new setting needs no new layout. The layouts are permanent:
 * ```
 * row:     log | name | count | count x { key | value }
 * command: 1 | row                      an empty value removes its key
 * section: rows, up to the end
 * ```
 */
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import {
  decode,
  encode,
  listToEnd,
  struct,
  union,
  type ValueOf,
  variant,
} from "../bytes/layout.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import {
  SETTINGS_ROW_BYTES_MAX,
  SETTINGS_ROWS_MAX,
  SETTINGS_ROWS_PER_SUBJECT_MAX,
} from "../limits.ts";
import { CURSOR_FIELDS, type CursorRef } from "./cursors/cursor_commands.ts";
import { LABELS } from "./logs/log_commands.ts";
import type {
  Command,
  CommandResult,
  ReplicatedState,
} from "./replicated_state.ts";
import { NAMED_SETTINGS } from "./section_tags.ts";

const ROW_FIELDS = { ...CURSOR_FIELDS, settings: LABELS } as const;
const ROW = struct(ROW_FIELDS);
const COMMAND = union({ set: variant(1, ROW_FIELDS) });
const SECTION = listToEnd(ROW);

/** The key of the subject that a row counts against. Its first value stays. It is permanent. */
export const CREATOR_KEY = "createdBy";

/** The settings of one name. The log ID is 0 if they belong to no log. */
export type SettingsRow = ValueOf<typeof ROW>;

/** Encodes the command that changes some settings of a row. An empty value removes one. */
export function encodeSettingsChange(change: SettingsRow): Command {
  const bytes = encode(COMMAND, { kind: "set", ...change });
  return { section: NAMED_SETTINGS, bytes };
}

/** The named settings of a Raft group. */
export class NamedSettings implements ReplicatedState {
  readonly #hasOwner: (ref: CursorRef) => boolean;
  readonly #rows = new Map<string, SettingsRow>();

  /** `hasOwner` reports whether the object that a row configures exists. */
  constructor(hasOwner: (ref: CursorRef) => boolean) {
    this.#hasOwner = hasOwner;
  }

  /** The number of rows. */
  get size(): number {
    return this.#rows.size;
  }

  /** Returns the settings of a row, or undefined if it has none. */
  get(ref: CursorRef): SettingsRow["settings"] | undefined {
    return this.#rows.get(toKey(ref))?.settings;
  }

  /** Returns all rows. */
  values(): Iterable<SettingsRow> {
    return this.#rows.values();
  }

  /** Executes a command. The response is empty. */
  execute(bytes: Uint8Array): CommandResult {
    try {
      this.#change(decode(COMMAND, bytes, "a settings command"));
      return { ok: true, response: EMPTY_BYTES };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  #change({ logId, name, settings: changes }: SettingsRow): void {
    const key = toKey({ logId, name });
    const previous = this.get({ logId, name });
    const creator = (previous ?? changes).get(CREATOR_KEY) ?? "";
    const merged = new Map([...previous ?? [], ...changes, [CREATOR_KEY, ""]]);
    const settings = new Map([...merged].filter(([, value]) => value !== ""));
    if (settings.size === 0) return void this.#rows.delete(key);
    if (creator !== "") settings.set(CREATOR_KEY, creator);
    const row = { logId, name, settings };
    const action = `Cannot store the settings of "${name}"`;
    if (!this.#hasOwner(row)) {
      throw new ProglogError("not_found", `${action}: it does not exist`);
    }
    if (encode(ROW, row).length > SETTINGS_ROW_BYTES_MAX) {
      const message = `${action}: they exceed ${SETTINGS_ROW_BYTES_MAX} bytes`;
      throw new ProglogError("too_large", message);
    }
    if (!this.#rows.has(key) && this.size >= SETTINGS_ROWS_MAX) {
      const message =
        `${action}: ${SETTINGS_ROWS_MAX} names already have settings. Restore the defaults of another`;
      throw new ProglogError("too_large", message);
    }
    if (!previous && this.#count(creator) >= SETTINGS_ROWS_PER_SUBJECT_MAX) {
      const message =
        `${action}: ${creator} has given settings to ${SETTINGS_ROWS_PER_SUBJECT_MAX} names. Restore the defaults of another`;
      throw new ProglogError("too_large", message);
    }
    this.#rows.set(key, row);
  }

  #count(creator: string): number {
    return [...this.values()]
      .filter(({ settings }) => settings.get(CREATOR_KEY) === creator).length;
  }

  /** Removes the rows whose owner was deleted. */
  removeOrphaned(): void {
    for (const [key, row] of this.#rows) {
      if (!this.#hasOwner(row)) this.#rows.delete(key);
    }
  }

  /** Encodes the section, which is empty while there are no settings. */
  encode(): Uint8Array {
    return encode(SECTION, [...this.#rows.values()]);
  }

  /** Replaces the section with the output of `encode`. Throws `corrupt` if it is malformed. */
  reset(bytes: Uint8Array): void {
    this.#rows.clear();
    for (const row of decode(SECTION, bytes, "the named settings")) {
      this.#rows.set(toKey(row), row);
    }
  }
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}
