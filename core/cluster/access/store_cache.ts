/**
 * Caches decoded access entries. A replica decodes its base whenever it drops a
 * segment, and decoding 100,000 grants takes several hundred milliseconds.
 */
import { equalBytes } from "../../bytes/bytes.ts";
import type { Steps } from "../../timing/steps.ts";
import { EntryStore } from "./entry_store.ts";

/** Maximum number of cached versions. They share their unchanged blocks. */
const VERSIONS_MAX = 4;

/** The versions of the entries that a replica has used most recently. */
export class StoreCache {
  #stores: readonly EntryStore[] = [];

  /** Adds a version whose encoding is likely to be decoded again. */
  add(store: EntryStore): void {
    const others = this.#stores.filter((other) => other !== store);
    this.#stores = [store, ...others].slice(0, VERSIONS_MAX);
  }

  /** Returns the version with this encoding. Throws `corrupt` if it is malformed. */
  *decode(bytes: Uint8Array): Steps<EntryStore> {
    const store = (yield* this.#find(bytes)) ??
      (yield* EntryStore.decode(bytes));
    this.add(store);
    return store;
  }

  *#find(bytes: Uint8Array): Steps<EntryStore | undefined> {
    for (const store of this.#stores) {
      if (yield* hasEncoding(store, bytes)) return store;
    }
    return undefined;
  }
}

function* hasEncoding(store: EntryStore, bytes: Uint8Array): Steps<boolean> {
  let position = 0;
  for (const block of store.encode()) {
    if (!equalBytes(block, bytes.subarray(position, position + block.length))) {
      return false;
    }
    position += block.length;
    yield;
  }
  return position === bytes.length;
}
