/** Keeps the listings of folders that may hold millions of objects. */
import { binarySearch } from "../collections/binary_search.ts";
import { listObjects } from "../object_store.ts";
import type { ArchiveReader } from "./catalog.ts";
import type { ListedObject } from "./objects.ts";

/**
 * The objects in some folders of an archive. They are in sorted arrays, because
 * growing a map of that size would stall the event loop.
 */
export class FolderListing {
  readonly #store: ArchiveReader;
  readonly #folders = new Map<string, readonly ListedObject[]>();

  constructor(store: ArchiveReader) {
    this.#store = store;
  }

  /** Resolves to the objects in a folder, such as "PREFIX/packs/". It lists it once. */
  async list(folder: string): Promise<readonly ListedObject[]> {
    const known = this.#folders.get(folder);
    if (known !== undefined) return known;
    const objects: ListedObject[] = [];
    let isSorted = true;
    for await (const object of listObjects(this.#store, folder)) {
      isSorted &&= (objects.at(-1)?.key ?? "") < object.key;
      objects.push(object);
    }
    if (!isSorted) objects.sort((a, b) => a.key < b.key ? -1 : 1);
    this.#folders.set(folder, objects);
    return objects;
  }

  /** Reports whether the folder of a key has been listed. */
  hasListed(key: string): boolean {
    return this.#folders.has(getFolder(key));
  }

  /** Lists the folder of a key. */
  async listFolderOf(key: string): Promise<void> {
    await this.list(getFolder(key));
  }

  /** Returns the size of an object in a listed folder, or undefined if it is missing. */
  getSize(key: string): number | undefined {
    const objects = this.#folders.get(getFolder(key)) ?? [];
    const object = objects[binarySearch(objects, (other) => other.key >= key)];
    return object?.key === key ? object.sizeBytes : undefined;
  }
}

function getFolder(key: string): string {
  return key.slice(0, key.lastIndexOf("/") + 1);
}
