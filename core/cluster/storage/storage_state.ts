/**
 * The storage section of the replicated state: the storage settings, the last
 * published manifest, the requests to erase deleted records, and the trusted
 * time. It describes one cluster, so backups omit it. The layouts are permanent.
 */
import { unreachable } from "../../assert.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  convert,
  decode,
  encode,
  type Layout,
  optional,
  optionalVarint,
  struct,
  text,
  trailing,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { isProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { ArchiveAddress } from "../../object_store.ts";
import { getNameTerm, type StoredObject } from "../../pack/names.ts";
import { DAY_MS, SECOND_MS } from "../../timing/time.ts";
import type { DeletionMark, Logs } from "../logs/logs.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  ReplicatedState,
} from "../replicated_state.ts";
import {
  CLOCK_STATE,
  type ClockState,
  getAppendTimeLimitMs,
} from "../trusted_time.ts";
import { STORAGE } from "../section_tags.ts";

/** The replicated storage settings. */
export interface StorageSettings {
  /** The interval at which new entries are uploaded to the archive. */
  readonly backupIntervalMs: number;
  /** How far back in time the archive can restore the cluster. */
  readonly archiveKeepMs: number;
  /** The time within which deleted records leave all disks. */
  readonly eraseWithinMs: number;
}

/** The settings of a new cluster. */
export const STORAGE_SETTINGS_DEFAULT: StorageSettings = {
  backupIntervalMs: 10 * SECOND_MS,
  archiveKeepMs: DAY_MS,
  eraseWithinMs: DAY_MS,
};

/** A reference to a manifest. */
export interface ManifestReference extends StoredObject {
  /** The last entry that the manifest covers. */
  readonly index: LogIndex;
}

/** A request to erase all records that were deleted before an entry. */
export interface Erasure {
  /** The index of the request's own entry, or 0 if there has been none. */
  readonly index: LogIndex;
  readonly timeMs: number;
  /** The deletions that had happened by then. */
  readonly mark: DeletionMark;
}

/** The position and the time of a request to erase deleted records. */
export type ErasureRequest = Pick<Erasure, "index" | "timeMs">;

/**
 * A prefix that replaces a cluster's ID in the archive. It does not apply to a
 * cluster that is restored or recovered from that one, which has its own ID.
 */
export interface Fork {
  readonly clusterId: string;
  readonly prefix: string;
}

/** A command for the storage section. */
export type StorageCommand = ValueOf<typeof COMMAND>;

const LOG_INDEX = varint as Layout<LogIndex>;

const STORED_SETTINGS = struct({
  backupIntervalMs: optionalVarint,
  archiveKeepMs: optionalVarint,
  eraseWithinMs: optionalVarint,
});

/** Settings without the keys that are not set, so that they can be merged by spreading. */
const SETTINGS = convert<
  Partial<StorageSettings>,
  ValueOf<typeof STORED_SETTINGS>
>(STORED_SETTINGS, {
  toStored: (settings) => settings,
  fromStored: (fields) =>
    Object.fromEntries(
      Object.entries(fields).filter(([, value]) => value !== undefined),
    ),
});

const ADDRESS: Layout<ArchiveAddress> = struct({
  url: text,
  endpoint: text,
  region: text,
});
const MANIFEST: Layout<ManifestReference> = struct({
  name: text,
  home: text,
  index: LOG_INDEX,
});
const FORK: Layout<Fork> = struct({ clusterId: text, prefix: text });
const ERASURE_REQUEST: Layout<ErasureRequest> = struct({
  index: LOG_INDEX,
  timeMs: varint,
});

const COMMAND = union({
  configure: variant(1, { change: SETTINGS }),
  archive: variant(2, { address: ADDRESS }),
  publish: variant(3, { manifest: MANIFEST }),
  erase: variant(4, {}),
  /** Replaces the address with that of a copy. Only a restore writes it. */
  relocate: variant(5, { address: ADDRESS }),
  /** Moves to a new prefix. */
  fork: variant(6, { fork: FORK }),
  /** Saves the leader's clock. */
  clock: variant(7, { state: CLOCK_STATE }),
  /** Like "erase", while an earlier request is unfinished. */
  extend_erasure: variant(8, { oldest: ERASURE_REQUEST }),
});

const SECTION = struct({
  settings: SETTINGS,
  archive: ADDRESS,
  published: MANIFEST,
  erasure: struct({
    index: LOG_INDEX,
    timeMs: varint,
    mark: struct({ logCount: varint, offsetSum: varint }),
  }),
  resetIndex: LOG_INDEX,
  fork: trailing(FORK),
  guards: trailing(struct({
    clock: optional(CLOCK_STATE),
    unfinishedErasure: optional(ERASURE_REQUEST),
  })),
});

/** The placeholder for an absent fork that other fields follow. */
const NO_FORK: Fork = { clusterId: "", prefix: "" };
const NO_ARCHIVE: ArchiveAddress = { url: "", endpoint: "", region: "" };
const NO_MANIFEST: ManifestReference = {
  name: "",
  home: "",
  index: logIndex(0),
};
const NO_ERASURE: Erasure = {
  index: logIndex(0),
  timeMs: 0,
  mark: { logCount: 0, offsetSum: 0 },
};

/** The storage state of a group, as of the last applied entry. */
export class StorageState implements ReplicatedState {
  readonly #logs: Logs;
  #settings: Partial<StorageSettings> = {};
  #archive = NO_ARCHIVE;
  #published = NO_MANIFEST;
  #erasure = NO_ERASURE;
  #resetIndex = logIndex(0);
  #fork: Fork | undefined;
  #clock: ClockState | undefined;
  #unfinishedErasure: ErasureRequest | undefined;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /** The settings, including the defaults. */
  get settings(): StorageSettings {
    return { ...STORAGE_SETTINGS_DEFAULT, ...this.#settings };
  }

  /** The address of the archive, or undefined if packs stay on the nodes. */
  get archive(): ArchiveAddress | undefined {
    return this.#archive.url === "" ? undefined : this.#archive;
  }

  /** Returns the prefix below which the cluster with this ID writes to the archive. */
  getPrefix(clusterId: string): string {
    return this.#fork?.clusterId === clusterId ? this.#fork.prefix : clusterId;
  }

  /** The last published manifest. Its name is "" if there is none. */
  get published(): ManifestReference {
    return this.#published;
  }

  /** The last request to erase deleted records. */
  get erasure(): Erasure {
    return this.#erasure;
  }

  /** The oldest request that some member had not finished at the last request. */
  get oldestErasure(): ErasureRequest {
    return this.#unfinishedErasure ?? this.#erasure;
  }

  /** The state of the leader's clock when it was last saved, if it ever was. */
  get clock(): ClockState | undefined {
    return this.#clock;
  }

  /**
   * The entry at which a restored backup replaced all logs, or 0. A backup
   * reuses log IDs, so the packs of earlier entries must not be read.
   */
  get resetIndex(): LogIndex {
    return this.#resetIndex;
  }

  /** Records that the entry at `index` has replaced all logs. */
  markReset(index: LogIndex): void {
    this.#resetIndex = index;
  }

  /** Executes a storage command. The response is empty. */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    try {
      const problem = this.#execute(decodeStorageCommand(bytes), entry);
      return problem === undefined
        ? { ok: true, response: EMPTY_BYTES }
        : { ok: false, reason: "conflict", message: problem };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  /** Executes a command, or returns the reason for rejecting it. */
  #execute(command: StorageCommand, entry: CommittedEntry): string | undefined {
    switch (command.kind) {
      case "configure":
        this.#settings = { ...this.#settings, ...command.change };
        return undefined;
      case "archive":
        // The endpoint and region may change, because the objects stay the same.
        if (![command.address.url, ""].includes(this.#archive.url)) {
          return `Cannot change the archive: the cluster already uses ${this.#archive.url}`;
        }
        this.#archive = command.address;
        return undefined;
      case "relocate":
        this.#archive = command.address;
        return undefined;
      case "publish":
        return this.#publish(command.manifest, entry);
      case "erase":
      case "extend_erasure": {
        const { index, appendTimeMs: timeMs } = entry;
        this.#erasure = { index, timeMs, mark: this.#logs.deletionMark };
        this.#unfinishedErasure = command.kind === "erase"
          ? undefined
          : command.oldest;
        return undefined;
      }
      case "clock":
        this.#clock = command.state;
        this.#logs.limitAppendTimes(
          Math.max(getAppendTimeLimitMs(command.state), entry.appendTimeMs),
        );
        return undefined;
      case "fork":
        this.#fork = command.fork;
        return undefined;
      default:
        return unreachable(command);
    }
  }

  #publish(
    manifest: ManifestReference,
    entry: CommittedEntry,
  ): string | undefined {
    const { name, index } = manifest;
    // A leader of a term in between may have deleted the job's packs.
    if (getNameTerm(name) !== entry.term) {
      return `Cannot publish manifest ${name}: it is from an earlier term`;
    }
    if (name <= this.#published.name || index < this.#published.index) {
      return `Cannot publish manifest ${name}: it is older than ${this.#published.name}`;
    }
    this.#published = manifest;
    return undefined;
  }

  /** Encodes the section, which is empty until it is first used. */
  encode(): Uint8Array {
    const [clock, unfinishedErasure] = [this.#clock, this.#unfinishedErasure];
    const guards = (clock ?? unfinishedErasure) && { clock, unfinishedErasure };
    const bytes = encode(SECTION, {
      settings: this.#settings,
      archive: this.#archive,
      published: this.#published,
      erasure: this.#erasure,
      resetIndex: this.#resetIndex,
      fork: this.#fork ?? (guards && NO_FORK),
      guards,
    });
    return bytes.every((byte) => byte === 0) ? EMPTY_BYTES : bytes.slice();
  }

  /** Replaces the section with the output of `encode`. */
  reset(bytes: Uint8Array): void {
    this.#settings = {};
    this.#archive = NO_ARCHIVE;
    this.#published = NO_MANIFEST;
    this.#erasure = NO_ERASURE;
    this.#resetIndex = logIndex(0);
    this.#fork = undefined;
    this.#clock = undefined;
    this.#unfinishedErasure = undefined;
    if (bytes.length === 0) return;
    const section = decode(SECTION, bytes, "the storage state of a group");
    this.#settings = section.settings;
    this.#archive = section.archive;
    this.#published = section.published;
    this.#erasure = section.erasure;
    this.#resetIndex = section.resetIndex;
    this.#fork = section.fork?.prefix === "" ? undefined : section.fork;
    this.#clock = section.guards?.clock;
    this.#unfinishedErasure = section.guards?.unfinishedErasure;
  }
}

/** Returns the replicated command for a storage command. */
export function encodeStorageCommand(command: StorageCommand): Command {
  return { section: STORAGE, bytes: encode(COMMAND, command) };
}

/** Decodes a storage command. Throws `corrupt` if it is malformed. */
export function decodeStorageCommand(bytes: Uint8Array): StorageCommand {
  return decode(COMMAND, bytes, "a storage command");
}
