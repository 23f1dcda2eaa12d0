/**
 * The storage section of the replicated state: the storage settings, the last
 * published manifest, and the last request to erase deleted records. It
 * describes one cluster, so backups omit it. The layouts are permanent.
 *
 *   1 configure   backup interval | archive keep | erase within
 *   2 archive     url | endpoint | region
 *   3 publish     name | home | index
 *   4 erase
 *   5 relocate    url | endpoint | region
 *   6 fork        cluster ID | prefix
 *
 *   state         the fields of commands 1 to 3 | erasure index | erasure time |
 *                 deleted logs | deleted offsets | reset index |
 *                 the fields of command 6, if there has been one
 *
 * Numbers are varints, and strings have a one-byte length. A duration is 0 if it
 * is not set, and n + 1 for n milliseconds.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import { isProglogError } from "../errors.ts";
import { type LogIndex, logIndex } from "../ids.ts";
import type { ArchiveAddress } from "../object_store.ts";
import { getNameTerm, type StoredObject } from "../pack/names.ts";
import { DAY_MS, SECOND_MS } from "../timing/time.ts";
import type { DeletionMark, Logs } from "./logs.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  ReplicatedState,
} from "./replicated_state.ts";

/** The tag of this section. It is permanent. */
export const STORAGE = 7;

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

const SETTING_NAMES = [
  "backupIntervalMs",
  "archiveKeepMs",
  "eraseWithinMs",
] as const;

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

/**
 * A prefix that replaces a cluster's ID in the archive. It does not apply to a
 * cluster that is restored or recovered from that one, which has its own ID.
 */
export interface Fork {
  readonly clusterId: string;
  readonly prefix: string;
}

/** A command for the storage section. */
export type StorageCommand =
  | { readonly kind: "configure"; readonly change: Partial<StorageSettings> }
  | { readonly kind: "archive"; readonly address: ArchiveAddress }
  | { readonly kind: "publish"; readonly manifest: ManifestReference }
  /** Replaces the address with that of a copy. Only a restore writes it. */
  | { readonly kind: "relocate"; readonly address: ArchiveAddress }
  | { readonly kind: "erase" }
  /** A move to a new prefix. It needs the level of `FEATURES.archiveFork`. */
  | { readonly kind: "fork"; readonly fork: Fork };

const KINDS = [
  "configure",
  "archive",
  "publish",
  "erase",
  "relocate",
  "fork",
] as const;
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
      const problem = this.#execute(decodeCommand(bytes), entry);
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
          return `Cannot change the archive: the cluster's packs are in ${this.#archive.url}`;
        }
        this.#archive = command.address;
        return undefined;
      case "relocate":
        this.#archive = command.address;
        return undefined;
      case "publish":
        return this.#publish(command.manifest, entry);
      case "erase": {
        const { index, appendTimeMs: timeMs } = entry;
        this.#erasure = { index, timeMs, mark: this.#logs.deletionMark };
        return undefined;
      }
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
    const writer = new ByteWriter();
    writeSettings(writer, this.#settings);
    writeAddress(writer, this.#archive);
    writeReference(writer, this.#published);
    const { index, timeMs, mark } = this.#erasure;
    writer.varint(index);
    writer.varint(timeMs);
    writer.varint(mark.logCount);
    writer.varint(mark.offsetSum);
    writer.varint(this.#resetIndex);
    if (this.#fork !== undefined) writeFork(writer, this.#fork);
    const bytes = writer.finish();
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
    if (bytes.length === 0) return;
    const reader = new ByteReader(bytes, "the storage state of a group");
    this.#settings = readSettings(reader);
    this.#archive = readAddress(reader);
    this.#published = readReference(reader);
    this.#erasure = {
      index: logIndex(reader.varint()),
      timeMs: reader.varint(),
      mark: { logCount: reader.varint(), offsetSum: reader.varint() },
    };
    this.#resetIndex = logIndex(reader.varint());
    if (!reader.isAtEnd) this.#fork = readFork(reader);
    reader.end();
  }
}

/** Returns the replicated command for a storage command. */
export function encodeStorageCommand(command: StorageCommand): Command {
  const writer = new ByteWriter();
  writer.u8(KINDS.indexOf(command.kind) + 1);
  if (command.kind === "configure") writeSettings(writer, command.change);
  if ("address" in command) writeAddress(writer, command.address);
  if (command.kind === "publish") writeReference(writer, command.manifest);
  if (command.kind === "fork") writeFork(writer, command.fork);
  return { section: STORAGE, bytes: writer.finish() };
}

function decodeCommand(bytes: Uint8Array): StorageCommand {
  const reader = new ByteReader(bytes, "a storage command");
  const kind = KINDS[reader.u8() - 1] ?? reader.fail("its kind is unknown");
  const command: StorageCommand = kind === "configure"
    ? { kind, change: readSettings(reader) }
    : kind === "archive" || kind === "relocate"
    ? { kind, address: readAddress(reader) }
    : kind === "publish"
    ? { kind, manifest: readReference(reader) }
    : kind === "fork"
    ? { kind, fork: readFork(reader) }
    : { kind };
  reader.end();
  return command;
}

function writeSettings(
  writer: ByteWriter,
  settings: Partial<StorageSettings>,
): void {
  for (const name of SETTING_NAMES) writer.varint((settings[name] ?? -1) + 1);
}

function readSettings(reader: ByteReader): Partial<StorageSettings> {
  return Object.fromEntries(
    SETTING_NAMES.map((name) => [name, reader.varint() - 1] as const)
      .filter(([, value]) => value >= 0),
  );
}

function writeAddress(writer: ByteWriter, address: ArchiveAddress): void {
  writer.text(address.url);
  writer.text(address.endpoint);
  writer.text(address.region);
}

function readAddress(reader: ByteReader): ArchiveAddress {
  return { url: reader.text(), endpoint: reader.text(), region: reader.text() };
}

function writeReference(writer: ByteWriter, manifest: ManifestReference): void {
  writer.text(manifest.name);
  writer.text(manifest.home);
  writer.varint(manifest.index);
}

function readReference(reader: ByteReader): ManifestReference {
  const [name, home] = [reader.text(), reader.text()];
  return { name, home, index: logIndex(reader.varint()) };
}

function writeFork(writer: ByteWriter, fork: Fork): void {
  writer.text(fork.clusterId);
  writer.text(fork.prefix);
}

function readFork(reader: ByteReader): Fork {
  return { clusterId: reader.text(), prefix: reader.text() };
}
