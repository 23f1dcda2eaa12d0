/**
 * Detects that a replica's directory is a copy. While the original is stopped or
 * idle, its copy has the same history, so the archive alone cannot tell them apart.
 * The file "origin" records the `DirectoryIdentity`. The layout is permanent.
 *
 *   magic "plw", version 1 | crc u32 of the rest | creation time |
 *   prefix | index | time | released term | marks
 *
 * The prefix, index and time are those of a `Suspicion`, with an empty prefix if there
 * is none. A file of 0.6.0 ends before the released term, and one of 0.7.0 before the marks.
 * Numbers are varints, and the prefix has a one-byte length.
 */
import type { Head } from "../../archive/owner_objects.ts";
import { readWholeFile, replaceFileDurably } from "../../disk/directories.ts";
import { openEnvelope, sealEnvelope } from "../../envelope.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  createAnchor,
  type DirectoryIdentity,
  equalIdentities,
  isCopy,
  MARKS,
  readIdentity,
} from "./directory_identity.ts";

const FILE_NAME = "origin";
const MAGIC = 0x706c7701;

/** The sign that a node may belong to a second cluster with the same prefix. */
interface Suspicion {
  readonly prefix: string;
  /** The last entry in the log, and the wall-clock time, when it arose. */
  readonly index: number;
  readonly timeMs: number;
}

const NO_SUSPICION: Suspicion = { prefix: "", index: 0, timeMs: 0 };

/** The dependencies of `Origin`. */
export interface OriginParts {
  readonly options: ReplicaOptions;
  readonly log: Pick<Log, "lastIndex">;
}

/** Tracks whether a node is suspected of belonging to a copy of its cluster. */
export class Origin {
  readonly #parts: OriginParts;
  /** The state of the node when it was opened. */
  readonly #opened: Omit<Suspicion, "prefix">;
  #suspicion = NO_SUSPICION;
  #releasedTerm = 0;
  #isNew = false;
  /** Resolves when the last change is in the file. It is unset until `load`. */
  #saving: Promise<void> | undefined;

  constructor(parts: OriginParts) {
    this.#parts = parts;
    this.#opened = this.#now;
  }

  /** Compares the directory with the file, once. `prefix` is that of the cluster. */
  load(prefix: string): Promise<void> {
    if (this.#saving !== undefined) return this.#saving;
    const { disk, directory } = this.#parts.options;
    const source = this.#path;
    const bytes = readWholeFile(disk, source);
    const reader = bytes && openEnvelope(bytes, { magic: MAGIC, source });
    this.#isNew = reader === undefined;
    this.#saving = Promise.resolve();
    if (reader === undefined) return this.#save(NO_SUSPICION);
    const createdMs = reader.varint();
    this.#suspicion = {
      prefix: reader.text(),
      index: reader.varint(),
      timeMs: reader.varint(),
    };
    if (!reader.isAtEnd) this.#releasedTerm = reader.varint();
    const marks = reader.isAtEnd ? undefined : MARKS.read(reader);
    const recorded: DirectoryIdentity = { createdMs, marks };
    const current = readIdentity(disk, directory);
    if (isCopy(current, { recorded, file: disk.stat?.(source) })) {
      return this.#save({ ...this.#opened, prefix });
    }
    // Each mark may change once between two starts, so the file must follow them.
    return equalIdentities(current, recorded)
      ? this.#saving
      : this.#save(this.#suspicion);
  }

  /** Whether `load` has been called. */
  get isLoaded(): boolean {
    return this.#saving !== undefined;
  }

  /** Whether the file was missing, and the node has been neither suspected nor cleared. */
  get isNew(): boolean {
    return this.#isNew;
  }

  /** The last term that this node led before it stopped in order, or 0. */
  get releasedTerm(): number {
    return this.#releasedTerm;
  }

  /** Reports whether the node may belong to a copy of the owner of a prefix. */
  isSuspected(prefix: string): boolean {
    return this.#suspicion.prefix === prefix;
  }

  /**
   * Reports whether the node is suspected, and one of the heads shows that its own
   * history has owned the prefix since.
   */
  isRefutedBy(prefix: string, ownHeads: readonly Head[]): boolean {
    const suspicion = this.#suspicion;
    return this.isSuspected(prefix) &&
      ownHeads.some(({ entry, timeMs }) =>
        entry.index > suspicion.index && timeMs >= suspicion.timeMs
      );
  }

  /** Records that the node may belong to a copy of the owner of a prefix. */
  async suspect(prefix: string): Promise<void> {
    this.#isNew = false;
    if (!this.isSuspected(prefix)) await this.#save({ ...this.#now, prefix });
  }

  /** Records that the node belongs to the owner of its prefix. */
  async clear(): Promise<void> {
    this.#isNew = false;
    if (this.#suspicion.prefix !== "") await this.#save(NO_SUSPICION);
  }

  /** Records that this node has led a term, and is stopping. */
  release(term: number): Promise<void> {
    this.#releasedTerm = term;
    return this.#save(this.#suspicion);
  }

  /** Resolves when the file is no longer being written. */
  async waitUntilIdle(): Promise<void> {
    await Promise.allSettled([this.#saving]);
  }

  #save(suspicion: Suspicion): Promise<void> {
    this.#suspicion = suspicion;
    const { disk, directory } = this.#parts.options;
    const write = async () => {
      await createAnchor(disk, directory);
      const { createdMs, marks } = readIdentity(disk, directory);
      const bytes = sealEnvelope(MAGIC, (writer) => {
        writer.varint(createdMs);
        writer.text(suspicion.prefix);
        writer.varint(suspicion.index);
        writer.varint(suspicion.timeMs);
        writer.varint(this.#releasedTerm);
        if (marks !== undefined) MARKS.write(writer, marks);
      });
      await replaceFileDurably(disk, this.#path, bytes);
    };
    return this.#saving = Promise.resolve(this.#saving).then(write).catch(
      (error) => {
        // The next start finds the same difference again.
        if (!isProglogError(error, "disk_full")) throw error;
      },
    );
  }

  get #now(): Omit<Suspicion, "prefix"> {
    const { log, options: { clock } } = this.#parts;
    return {
      index: log.lastIndex,
      timeMs: Math.max(0, Math.floor(clock.wallMs())),
    };
  }

  get #path(): string {
    return `${this.#parts.options.directory}/${FILE_NAME}`;
  }
}
