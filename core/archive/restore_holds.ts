/**
 * Holds the packs of a cluster that `restore` or `recover` creates, so that their
 * owner keeps them however late the new cluster starts. Its leader then takes over
 * these holds, and removes them (core/replica/archive/holds.ts).
 */
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import type { ObjectStore } from "../object_store.ts";
import type { Pack } from "../pack/manifest.ts";
import { isArchived, packKey, type StoredObject } from "../pack/names.ts";
import type { ArchiveReader } from "./catalog.ts";
import { FolderListing } from "./folder_listing.ts";
import { holdKey, listOwnerObjects, sourceKey } from "./owner_objects.ts";

/** The entry of a hold whose holder recognizes it by its prefix alone. */
const NO_ENTRY = { index: 0, term: 0, checksum: 0 };

/** Holds the archived objects for the cluster `holder`, and all older ones of their prefixes. */
export async function holdPacks(
  store: ObjectStore,
  objects: Iterable<StoredObject>,
  { holder, nowMs }: { readonly holder: string; readonly nowMs: number },
): Promise<void> {
  const bounds = new Map<string, string>();
  for (const { home, name } of objects) {
    if (isArchived({ home }) && name > (bounds.get(home) ?? "")) {
      bounds.set(home, name);
    }
  }
  const timeMs = Math.max(0, Math.floor(nowMs));
  for (const [source, bound] of bounds) {
    // The note comes first, so that no hold exists that its holder cannot find.
    await store.put(sourceKey({ prefix: holder, source }), EMPTY_BYTES);
    const hold = { holder, bound, entry: NO_ENTRY, isTentative: false, timeMs };
    await store.put(holdKey(source, hold), EMPTY_BYTES);
  }
}

/** Removes all holds of a cluster that has never started. */
export async function releasePacks(
  store: ObjectStore,
  holder: string,
): Promise<void> {
  const { sources } = await listOwnerObjects({ store, clusterId: holder });
  for (const source of sources) {
    const { holds } = await listOwnerObjects({ store, clusterId: source });
    for (const hold of holds) {
      if (hold.holder === holder) await store.delete(hold.key);
    }
    await store.delete(sourceKey({ prefix: holder, source }));
  }
}

/** Returns the archived packs that the store lacks, or has with another size. */
export async function findMissingPacks(
  store: ArchiveReader,
  packs: Iterable<Pack>,
): Promise<Pack[]> {
  const listing = new FolderListing(store);
  const missing: Pack[] = [];
  for (const pack of packs) {
    if (!isArchived(pack)) continue;
    await listing.listFolderOf(packKey(pack));
    if (listing.getSize(packKey(pack)) !== pack.sizeBytes) missing.push(pack);
  }
  return missing;
}
