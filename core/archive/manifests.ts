/**
 * Reads and writes the manifests in an archive, and indexes the objects that they
 * refer to. The rest of the archive's code does not depend on their format.
 */
import { EMPTY_BYTES, equalBytes } from "../bytes/bytes.ts";
import { ProglogError } from "../errors.ts";
import type { ObjectStore } from "../object_store.ts";
import type { Manifest, Pack } from "../pack/manifest.ts";
import {
  decodeManifest,
  decodeRoot,
  type EncodedManifest,
  isRoot,
} from "../pack/manifest_codec.ts";
import {
  loadManifest,
  type LoadOptions,
  readParts,
} from "../pack/manifest_loader.ts";
import {
  decodeRows,
  isListed,
  type PartReference,
} from "../pack/manifest_part.ts";
import { isArchived, manifestKey, packKey, partKey } from "../pack/names.ts";
import type { Pause } from "../pack/run.ts";
import {
  compareText,
  SortedList,
  type SortedListEditor,
} from "../pack/sorted_list.ts";
import type { ClusterArchive } from "./catalog.ts";

/**
 * Reads the manifest with this name under a cluster's prefix. Rejects with
 * `not_found` or `corrupt` if it or one of its parts is missing or damaged.
 */
export async function readManifest(
  archive: ClusterArchive,
  name: string,
  pause: Pause,
): Promise<EncodedManifest> {
  const options = getLoadOptions(archive, name, pause);
  const bytes = await archive.store.get(options.source);
  const encoded = await loadManifest(bytes, options);
  checkName(encoded.manifest, name, options);
  return encoded;
}

function getLoadOptions(
  { store, clusterId: home }: ClusterArchive,
  name: string,
  pause: Pause,
): LoadOptions {
  return {
    source: manifestKey({ home, name }),
    readPart: (part) => store.get(partKey({ home, name: part.name })),
    pause,
  };
}

function checkName(
  manifest: { readonly name: string },
  name: string,
  { source }: LoadOptions,
): void {
  if (manifest.name === name) return;
  throw new ProglogError(
    "corrupt",
    `Cannot read ${source}: it holds manifest ${manifest.name}`,
  );
}

/**
 * Writes those objects of a manifest that a cluster's prefix lacks, so that
 * `readManifest` can read it from there. It writes the parts first, and no packs.
 */
export async function writeManifest(
  { store, clusterId: home }: {
    readonly store: Pick<ObjectStore, "put">;
    readonly clusterId: string;
  },
  { manifest: { name }, bytes, parts = [] }: EncodedManifest,
  isStored: (key: string, sizeBytes: number) => boolean,
): Promise<void> {
  for (const part of parts) {
    const key = partKey({ home, name: part.name });
    if (!isStored(key, part.sizeBytes)) await store.put(key, part.bytes);
  }
  const key = manifestKey({ home, name });
  if (!isStored(key, bytes.length)) await store.put(key, bytes);
}

/** An object that a manifest needs. */
export interface Reference {
  readonly key: string;
  readonly sizeBytes: number;
  /** Whether the object holds records, or a manifest or one of its parts. */
  readonly kind: "pack" | "manifest";
  /**
   * The names of the first and the last manifest that need the object. Those in
   * between are taken to need it too.
   */
  readonly firstManifest: string;
  readonly lastManifest: string;
}

/** The first and the last name of some manifests, or "" if there are none. */
interface NameRange {
  firstManifest: string;
  lastManifest: string;
}

type NeededObject = Pick<Reference, "key" | "sizeBytes" | "kind">;

/** An object. Its own range omits the manifests in the ranges of its `parts`. */
interface Entry extends NeededObject, NameRange {
  /** The known parts that have a row of the object, which is then a pack. */
  parts: readonly IndexedPart[];
}

/**
 * A part, with the rows that the manifest which was added last lists of it. The range
 * has the manifests that list the same rows, so one more of them changes no entry.
 */
interface IndexedPart extends NameRange {
  readonly entry: Entry;
  /** The pack of each row, or undefined if the row has no archived pack. */
  readonly rows: readonly (Entry | undefined)[];
  removed: Uint8Array | undefined;
  listed: ReadonlySet<Entry | undefined>;
}

type PartWithBytes = PartReference & { readonly bytes: Uint8Array };
type EntryEditor = SortedListEditor<Entry, Pick<Entry, "key">>;

/** The number of objects that the index changes between two pauses. */
const ENTRIES_PER_PAUSE = 512;

/**
 * The archived objects that a series of manifests needs, including the objects of
 * the manifests themselves. Adding a manifest that has parts costs about as much as
 * its difference from the one that was added before it.
 */
export class ReferenceIndex {
  readonly #clusterId: string;
  readonly #names = new Set<string>();
  readonly #parts = new Map<string, IndexedPart>();
  /** The entries. A `Map` of this size would block the event loop when it grows. */
  #entries = new SortedList<Entry, Pick<Entry, "key">>((a, b) =>
    compareText(a.key, b.key)
  );

  /** Creates an empty index for the manifests under a cluster's prefix. */
  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  /** Reads and adds a manifest, unless it is known. Rejects like `readManifest`. */
  async read(
    store: ClusterArchive["store"],
    name: string,
    pause: Pause,
  ): Promise<void> {
    if (this.#names.has(name)) return;
    const archive = { store, clusterId: this.#clusterId };
    const options = getLoadOptions(archive, name, pause);
    const bytes = await store.get(options.source);
    if (!isRoot(bytes)) {
      const manifest = await decodeManifest(bytes, options);
      checkName(manifest, name, options);
      return await this.add({ manifest, bytes }, pause);
    }
    const root = await decodeRoot(bytes, options);
    checkName(root, name, options);
    const unknown = root.parts.filter((part) => !this.#parts.has(part.name));
    const read = await readParts(unknown, options);
    for (const part of root.parts) {
      await pause();
      // A concurrent call may have forgotten the part.
      const partBytes = this.#parts.has(part.name)
        ? undefined
        : read.get(part.name) ??
          (await readParts([part], options)).get(part.name);
      this.#addPart({ ...part, bytes: partBytes ?? EMPTY_BYTES }, name);
    }
    this.#addRoot(name, bytes);
  }

  /** Adds a manifest that is in memory, unless it is known. */
  async add(
    { manifest, bytes, parts }: EncodedManifest,
    pause: Pause,
  ): Promise<void> {
    const { name } = manifest;
    if (this.#names.has(name)) return;
    if (parts === undefined) await this.#addPacks(manifest, pause);
    for (const part of parts ?? []) {
      await pause();
      this.#addPart(part, name);
    }
    this.#addRoot(name, bytes);
  }

  /** Forgets the manifests before a name, and the objects that only they need. */
  async forgetBefore(name: string, pause: Pause): Promise<void> {
    for (const known of this.#names) {
      if (known < name) this.#names.delete(known);
    }
    for (const [partName, part] of this.#parts) {
      await pause();
      if (part.lastManifest < name) settle(part);
      if (part.entry.lastManifest >= name) continue;
      this.#parts.delete(partName);
      for (const entry of new Set(part.rows)) {
        if (entry) entry.parts = entry.parts.filter((other) => other !== part);
      }
    }
    for (const chunk of this.#entries.chunks) {
      await pause();
      const obsolete = chunk.filter((entry) =>
        toReference(entry).lastManifest < name
      );
      if (obsolete.length === 0) continue;
      this.#edit((editor) => {
        for (const entry of obsolete) {
          entry.firstManifest = entry.lastManifest = "";
          if (entry.parts.length === 0) editor.delete(entry);
        }
      });
    }
  }

  /** Returns the reference to an object, if a known manifest needs it. */
  get(key: string): Reference | undefined {
    const entry = this.#entries.get({ key });
    const reference = entry && toReference(entry);
    return reference?.lastManifest ? reference : undefined;
  }

  /** Yields all references. The caller must pause, because there may be millions. */
  values(): Iterable<Reference> {
    return Iterator.from(this.#entries).map(toReference)
      .filter(({ lastManifest }) => lastManifest !== "");
  }

  #addRoot(name: string, { length: sizeBytes }: Uint8Array): void {
    const key = manifestKey({ home: this.#clusterId, name });
    const object = { key, sizeBytes, kind: "manifest" } as const;
    extend(this.#edit((editor) => getOrAdd(editor, object)), name);
    this.#names.add(name);
  }

  async #addPacks({ name, packs }: Manifest, pause: Pause): Promise<void> {
    const remaining = packs.values();
    for (let count = 0; count < packs.size; count += ENTRIES_PER_PAUSE) {
      await pause();
      this.#edit((editor) => {
        for (let n = 0; n < ENTRIES_PER_PAUSE; n++) {
          const pack = remaining.next().value;
          if (pack && isArchived(pack)) {
            extend(getOrAdd(editor, toObject(pack)), name);
          }
        }
      });
    }
  }

  /** Records that a manifest lists a part. `bytes` is read only if the part is new. */
  #addPart(reference: PartWithBytes, name: string): void {
    const part = this.#parts.get(reference.name) ?? this.#indexPart(reference);
    if (!part.removed || !equalBytes(part.removed, reference.removed)) {
      settle(part);
      part.removed = reference.removed.slice();
      part.listed = new Set(part.rows.filter((_, n) => isListed(reference, n)));
    }
    extend(part, name);
    extend(part.entry, name);
  }

  #indexPart(reference: PartWithBytes): IndexedPart {
    const { name, sizeBytes } = reference;
    const key = partKey({ home: this.#clusterId, name });
    const part = this.#edit((editor): IndexedPart => {
      let last: { pack: Pack; entry: Entry } | undefined;
      const rows = decodeRows(reference).map((row) => {
        if (!("pack" in row) || !isArchived(row.pack)) return undefined;
        const { pack } = row;
        if (last?.pack !== pack) {
          last = { pack, entry: getOrAdd(editor, toObject(pack)) };
        }
        return last.entry;
      });
      const entry = getOrAdd(editor, { key, sizeBytes, kind: "manifest" });
      const range = { firstManifest: "", lastManifest: "" };
      return { ...range, entry, rows, removed: undefined, listed: new Set() };
    });
    for (const entry of new Set(part.rows)) {
      if (entry) entry.parts = entry.parts.concat(part);
    }
    this.#parts.set(name, part);
    return part;
  }

  #edit<T>(change: (editor: EntryEditor) => T): T {
    const editor = this.#entries.edit();
    const result = change(editor);
    this.#entries = editor.finish();
    return result;
  }
}

function toObject(pack: Pack): NeededObject {
  return { key: packKey(pack), sizeBytes: pack.sizeBytes, kind: "pack" };
}

function getOrAdd(
  editor: EntryEditor,
  { key, sizeBytes, kind }: NeededObject,
): Entry {
  let entry = editor.get({ key });
  if (entry !== undefined) return entry;
  entry = {
    key,
    sizeBytes,
    kind,
    firstManifest: "",
    lastManifest: "",
    parts: [],
  };
  editor.set(entry);
  return entry;
}

/** Moves the range of a part into the entries of the packs that it lists. */
function settle(part: IndexedPart): void {
  for (const entry of part.listed) {
    if (entry) extendByRange(entry, part);
  }
  part.firstManifest = part.lastManifest = "";
  part.removed = undefined;
  part.listed = new Set();
}

function toReference(entry: Entry): Reference {
  const { key, sizeBytes, kind, firstManifest, lastManifest } = entry;
  const reference = { key, sizeBytes, kind, firstManifest, lastManifest };
  for (const part of entry.parts) {
    if (part.listed.has(entry)) extendByRange(reference, part);
  }
  return reference;
}

function extendByRange(range: NameRange, other: NameRange): void {
  extend(range, other.firstManifest);
  extend(range, other.lastManifest);
}

function extend(range: NameRange, name: string): void {
  if (range.firstManifest === "" || name < range.firstManifest) {
    range.firstManifest = name;
  }
  if (name > range.lastManifest) range.lastManifest = name;
}
