/**
 * The restore section of the replicated state, which tracks the restore of a
 * backup. The backup's state is uploaded in parts and installed atomically by
 * "begin". From then until "end", the Raft group accepts only the backup's
 * records. The commands are idempotent, and their layouts are permanent.
 *
 * Invariants:
 * 1. A restore can begin only in a group without logs, records or cursors.
 * 2. New cursor epochs are higher than all epochs in the backup.
 */
import { ByteReader, type ByteWriter } from "../bytes/byte_codec.ts";
import { concatInSteps, writeBytes } from "../bytes/byte_steps.ts";
import { concatBytes } from "../bytes/bytes.ts";
import {
  encode,
  remainingBytes,
  text,
  union,
  type ValueOf,
  variant,
  varint,
} from "../bytes/layout.ts";
import { isProglogError } from "../errors.ts";
import type { Steps } from "../timing/steps.ts";
import type { LogIndex } from "../ids.ts";
import { RESTORED_STATE_BYTES_MAX } from "../limits.ts";
import { createRejection, type Rejection } from "./logs/log_changes.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "./replicated_state.ts";

/** A command for the restore section. */
export type RestoreCommand = ValueOf<typeof COMMAND>;

/** The commands. Each names the backup by its ID. */
const COMMAND = union({
  part: variant(1, {
    backup: text,
    /** The total size of the preceding parts. Position 0 restarts the upload. */
    position: varint,
    bytes: remainingBytes,
  }),
  begin: variant(2, {
    backup: text,
    /**
     * An upper bound on the cursor epochs in the backup. The name matches the
     * field of the RPC request.
     */
    epochsBefore: varint,
  }),
  end: variant(3, { backup: text }),
});

/** The operations that a restore needs from the other sections. */
export interface RestoreTarget {
  /** Reports whether the group has no logs, records or cursors. */
  readonly isUnused: () => boolean;
  /**
   * Installs the state of a backup for the entry at `index`. If `state` is
   * invalid, it throws and changes nothing.
   */
  readonly install: (state: Uint8Array, index: LogIndex) => void;
}

/**
 * The phases of a restore, indexed by their stored code. The backup's state is
 * uploaded during "loading", and its records are appended during "open".
 */
const PHASES = ["none", "loading", "open", "ended"] as const;

/** The progress of a restore in a Raft group. */
export class RestoreState implements TableSection {
  readonly #target: RestoreTarget;
  #phase: typeof PHASES[number] = "none";
  #backupId = "";
  #restoredEpochMax = 0;
  /**
   * The parts of the backup's state received so far. They are kept separate to
   * avoid copying the state each time a part arrives.
   */
  #parts: Uint8Array[] = [];
  #loadedBytes = 0;

  constructor(target: RestoreTarget) {
    this.#target = target;
  }

  /**
   * Whether a restore is in progress, during which only the backup's records
   * are accepted.
   */
  get isInProgress(): boolean {
    return this.#phase === "open";
  }

  /**
   * The ID of the backup whose restore began most recently, or empty if there
   * is none.
   */
  get backup(): string {
    return this.#backupId;
  }

  /** An upper bound on the cursor epochs in the restored backup. */
  get restoredEpochMax(): number {
    return this.#restoredEpochMax;
  }

  /** Executes a restore command. The response is empty. */
  execute(bytes: Uint8Array, { index }: CommittedEntry): CommandResult {
    try {
      return this.#execute(decodeRestoreCommand(bytes), index);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return createRejection(error.code, error.message);
    }
  }

  /**
   * Returns the state that a command that begins a restore would install, or
   * the command's rejection. Returns undefined for other commands.
   */
  preview(
    bytes: Uint8Array,
  ): { readonly state: Uint8Array } | Rejection | undefined {
    const { kind, backup } = decodeRestoreCommand(bytes);
    if (kind !== "begin" || this.isInProgress) return undefined;
    return this.#checkBegin(backup) ?? { state: concatBytes(this.#parts) };
  }

  /**
   * Returns the reason why the restore cannot begin, or undefined if it can.
   */
  #checkBegin(backup: string): Rejection | undefined {
    if (!this.#target.isUnused()) return CLUSTER_NOT_EMPTY;
    if (this.#phase !== "loading" || backup !== this.#backupId) {
      return SUPERSEDED;
    }
    return undefined;
  }

  #execute(command: RestoreCommand, index: LogIndex): CommandResult {
    const { kind, backup } = command;
    if (this.isInProgress && backup !== this.#backupId) {
      return restoreInProgressRejection(this.#backupId);
    }
    switch (kind) {
      case "part":
        return this.isInProgress ? SUCCESS : this.#storePart(command);
      case "begin":
        return this.isInProgress ? SUCCESS : this.#begin(command, index);
      case "end":
        if (this.isInProgress) this.#phase = "ended";
        return SUCCESS;
    }
  }

  /**
   * Stores one part of the backup's state. A repeat of the last part is
   * ignored.
   */
  #storePart(
    { backup, position, bytes }: Extract<RestoreCommand, { kind: "part" }>,
  ): CommandResult {
    if (!this.#target.isUnused()) return CLUSTER_NOT_EMPTY;
    if (position === 0) this.#clearParts();
    else if (backup !== this.#backupId) return SUPERSEDED;
    else if (position + bytes.length === this.#loadedBytes) return SUCCESS;
    if (position !== this.#loadedBytes) return SUPERSEDED;
    if (position + bytes.length > RESTORED_STATE_BYTES_MAX) return TOO_LARGE;
    this.#phase = "loading";
    this.#backupId = backup;
    this.#parts.push(bytes);
    this.#loadedBytes += bytes.length;
    return SUCCESS;
  }

  #clearParts(): void {
    this.#parts = [];
    this.#loadedBytes = 0;
  }

  #begin(
    { backup, epochsBefore: restoredEpochMax }: Extract<
      RestoreCommand,
      { kind: "begin" }
    >,
    index: LogIndex,
  ): CommandResult {
    const rejection = this.#checkBegin(backup);
    if (rejection !== undefined) return rejection;
    this.#target.install(concatBytes(this.#parts), index);
    this.#phase = "open";
    this.#restoredEpochMax = Math.max(this.#restoredEpochMax, restoredEpochMax);
    this.#clearParts();
    return SUCCESS;
  }

  /**
   * The attachment of a backup file (core/migration/backup_attachment.ts), which takes
   * the place of the parts of an ended restore. It is empty in the state of a cluster.
   */
  get attachment(): Uint8Array {
    return concatBytes(this.#phase === "ended" ? this.#parts : []);
  }

  /** Removes the attachment from the state of a backup file. */
  removeAttachment(): void {
    if (this.#phase === "ended") this.#clearParts();
  }

  /**
   * Encodes the section. The layout is permanent:
   * ```
   * phase u8 | backup ID | highest epoch | parts to the end
   * ```
   */
  *write(writer: ByteWriter): Steps {
    if (this.#phase === "none") return;
    writer.u8(PHASES.indexOf(this.#phase));
    writer.text(this.#backupId);
    writer.varint(this.#restoredEpochMax);
    yield* writeBytes(writer, this.#parts);
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the restore state of a group");
    this.#phase = PHASES[reader.u8()] ?? reader.fail("its phase is unknown");
    this.#backupId = reader.text();
    this.#restoredEpochMax = reader.varint();
    const loaded = yield* concatInSteps([reader.rest()]);
    this.#parts = [loaded];
    this.#loadedBytes = loaded.length;
  }

  adopt(source: RestoreState): void {
    this.#phase = source.#phase;
    this.#backupId = source.#backupId;
    this.#restoredEpochMax = source.#restoredEpochMax;
    this.#parts = source.#parts;
    this.#loadedBytes = source.#loadedBytes;
  }
}

/** Encodes a restore command. */
export function encodeRestoreCommand(command: RestoreCommand): Uint8Array {
  return encode(COMMAND, command);
}

/**
 * Decodes a restore command. Throws `corrupt` if it is malformed. It ignores
 * trailing bytes, because every version must accept the same commands.
 */
export function decodeRestoreCommand(bytes: Uint8Array): RestoreCommand {
  return COMMAND.read(new ByteReader(bytes, "a restore command"));
}

const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };
const CLUSTER_NOT_EMPTY = createRejection(
  "already_exists",
  "Cannot restore a backup here: this cluster has topics, records, groups or cursors",
);
const SUPERSEDED = createRejection(
  "conflict",
  "Cannot continue this restore: another restore has started",
);
const TOO_LARGE = createRejection(
  "too_large",
  `Cannot restore a backup with more than ${RESTORED_STATE_BYTES_MAX} bytes of topic, cursor and producer metadata`,
);

function restoreInProgressRejection(backup: string): Rejection {
  return createRejection(
    "already_exists",
    `Cannot restore this backup here: backup ${backup} is being restored`,
  );
}
