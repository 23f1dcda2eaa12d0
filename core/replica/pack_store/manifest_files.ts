/**
 * Reads and writes the files of a replica's manifests. A manifest's own file is
 * replaced atomically, and its parts, if it has any, are files in the directory
 * "parts". Every file holds its contents twice, because a sole node has no other
 * copy.
 *
 * Invariants:
 * 1. A part is durable before any file lists it.
 * 2. A part is removed only when no file can list it, even after a crash.
 */
import { concatBytes, equalBytes } from "../../bytes/bytes.ts";
import {
  makeDirectoryDurably,
  replaceFileDurably,
} from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";
import type { EncodedManifest } from "../../pack/manifest_codec.ts";
import { loadManifest } from "../../pack/manifest_loader.ts";
import {
  checkPart,
  type Part,
  type PartReference,
} from "../../pack/manifest_part.ts";
import { isPackName } from "../../pack/names.ts";
import { NO_PAUSE } from "../../pack/run.ts";
import type { DiskSpace } from "../disk_space.ts";

/** The name of the manifest's file in the directory of a replica. */
export const MANIFEST_FILE_NAME = "manifest";
const PART_DIRECTORY_NAME = "parts";

/** Runs a write, and may retry it with reserved space if the disk is full. */
export type MetadataSpace = Pick<DiskSpace, "writeMetadata">;

/** The space of a directory that has no reserve. */
export const NO_RESERVE: MetadataSpace = {
  writeMetadata: (_, write) => write(),
};

/** The manifest files in a replica's directory. Calls must not overlap. */
export class ManifestFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #partDirectory: string;
  /**
   * The parts that each file may list. After a failed write, these are the parts
   * of both the old and the new manifest.
   */
  readonly #partsByFile = new Map<string, ReadonlySet<string>>();

  constructor(options: { readonly disk: Disk; readonly directory: string }) {
    this.#disk = options.disk;
    this.#directory = options.directory;
    this.#partDirectory = `${options.directory}/${PART_DIRECTORY_NAME}`;
  }

  /**
   * Reads a manifest, or resolves to undefined if its file does not exist. Rejects
   * with `corrupt` if a part is missing, or if both copies in a file are damaged.
   */
  async load(
    fileName: string,
    base?: EncodedManifest,
  ): Promise<EncodedManifest | undefined> {
    const source = this.#path(fileName);
    const file = readFileTolerant(this.#disk, source);
    if (file === undefined) return undefined;
    const readPart = (part: PartReference) => this.#readPart(part);
    const options = { source, readPart, base, pause: NO_PAUSE };
    const encoded = await useIntactCopy(
      file,
      (bytes) => loadManifest(bytes, options),
    );
    this.#partsByFile.set(fileName, listPartNames(encoded));
    return encoded;
  }

  /** Durably creates or replaces a manifest, and writes the parts that are new. */
  async save(
    fileName: string,
    encoded: EncodedManifest,
    space: MetadataSpace,
  ): Promise<void> {
    await this.#writeParts(encoded.parts ?? [], space).catch(async (error) => {
      if (isProglogError(error, "disk_full")) await this.removeUnlistedParts();
      throw error;
    });
    const names = listPartNames(encoded);
    this.#mayList(fileName, names);
    await this.#write(this.#path(fileName), encoded.bytes, space);
    this.#partsByFile.set(fileName, names);
  }

  /** Durably replaces one file with another. */
  async rename({ from, to }: Record<"from" | "to", string>): Promise<void> {
    const names = this.#partsByFile.get(from) ?? new Set();
    this.#mayList(to, names);
    this.#disk.rename(this.#path(from), this.#path(to));
    await this.#disk.syncDirectory(this.#directory);
    this.#partsByFile.set(to, names);
    this.#partsByFile.delete(from);
  }

  /** Durably removes a file. */
  async remove(fileName: string): Promise<void> {
    this.#disk.remove(this.#path(fileName));
    await this.#disk.syncDirectory(this.#directory);
    this.#partsByFile.delete(fileName);
  }

  /** Durably removes the parts that no file lists, and abandoned partial files. */
  async removeUnlistedParts(): Promise<void> {
    const disk = this.#disk;
    const unlisted = this.#listPartFiles().filter((name) =>
      isPackName(name.replace(/\.new$/, "")) && !this.#isListed(name)
    );
    if (unlisted.length === 0) return;
    for (const name of unlisted) {
      const path = this.#partPath(name);
      await (disk.removeAsync?.(path) ?? disk.remove(path));
    }
    await disk.syncDirectory(this.#partDirectory);
  }

  /**
   * Rewrites a listed part unless both of its copies are intact, and resolves to
   * whether it did.
   */
  async repairPart(part: Part, space: MetadataSpace): Promise<boolean> {
    if (!this.#isListed(part.name)) return false;
    const path = this.#partPath(part.name);
    const file = readFileTolerant(this.#disk, path);
    if (file !== undefined && equalBytes(file, toFile(part.bytes))) {
      return false;
    }
    await makeDirectoryDurably(this.#disk, this.#partDirectory);
    await this.#write(path, part.bytes, space);
    return true;
  }

  async #writeParts(
    parts: readonly Part[],
    space: MetadataSpace,
  ): Promise<void> {
    // A file that no manifest lists may be damaged, or not durable.
    const present = new Set(this.#listPartFiles());
    const needed = parts.filter(({ name }) =>
      !present.has(name) || !this.#isListed(name)
    );
    if (needed.length === 0) return;
    await space.writeMetadata(
      0,
      () => makeDirectoryDurably(this.#disk, this.#partDirectory),
    );
    for (const { name, bytes } of needed) {
      await this.#write(this.#partPath(name), bytes, space);
    }
  }

  #write(path: string, bytes: Uint8Array, space: MetadataSpace): Promise<void> {
    const file = toFile(bytes);
    return space.writeMetadata(
      file.length,
      () => replaceFileDurably(this.#disk, path, file),
    );
  }

  async #readPart(part: PartReference): Promise<Uint8Array> {
    const path = this.#partPath(part.name);
    const file = readFileTolerant(this.#disk, path);
    if (file === undefined) {
      throw new ProglogError(
        "corrupt",
        `Cannot read ${path}: the manifest lists it, and it is missing`,
        {
          details: { file: path, position: 0 },
        },
      );
    }
    return await useIntactCopy(file, (bytes) => {
      checkPart(part, bytes, path);
      return bytes.slice();
    });
  }

  #mayList(fileName: string, names: ReadonlySet<string>): void {
    const others = this.#partsByFile.get(fileName) ?? new Set();
    this.#partsByFile.set(fileName, names.union(others));
  }

  #isListed(name: string): boolean {
    return this.#partsByFile.values().some((names) => names.has(name));
  }

  #listPartFiles(): string[] {
    if (!this.#disk.exists(this.#partDirectory)) return [];
    return this.#disk.list(this.#partDirectory).map(({ name }) => name);
  }

  #path(fileName: string): string {
    return `${this.#directory}/${fileName}`;
  }

  #partPath(name: string): string {
    return `${this.#partDirectory}/${name}`;
  }
}

function listPartNames({ parts = [] }: EncodedManifest): Set<string> {
  return new Set(parts.map(({ name }) => name));
}

function toFile(bytes: Uint8Array): Uint8Array {
  return concatBytes([bytes, bytes]);
}

/** Decodes the first copy in a file or, if that is `corrupt`, the second one. */
async function useIntactCopy<T>(
  file: Uint8Array,
  decode: (bytes: Uint8Array) => T | Promise<T>,
): Promise<T> {
  const half = file.length >>> 1;
  try {
    return await decode(file.subarray(0, half));
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    return await decode(file.subarray(half));
  }
}
