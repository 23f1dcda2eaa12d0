/** Compares the archived packs of a manifest with a listing of the archive. */
import { listObjects } from "../../object_store.ts";
import type { Pack } from "../../pack/manifest.ts";
import { isArchived, packKey } from "../../pack/names.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import { listByHome, type Usages } from "../../pack/usage_tracker.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";

/** Returns the live packs whose objects are missing, or have another size. */
export async function findMissingObjects(
  usages: Usages,
  { storage, pause }: { readonly storage: PackStorage; readonly pause: Pause },
): Promise<Pack[]> {
  const step = pausePeriodically(pause);
  const missing: Pack[] = [];
  for (const home of usages.totals.keys()) {
    if (!isArchived({ home })) continue;
    // The packs and the listing are both sorted by name.
    const prefix = packKey({ home, name: "" });
    const objects = listObjects(storage.getArchive(), prefix);
    let object = await objects.next();
    for (const { pack } of listByHome(usages.live, home)) {
      await step();
      const key = packKey(pack);
      while (!object.done && object.value.key < key) {
        object = await objects.next();
      }
      const isIntact = !object.done && object.value.key === key &&
        object.value.sizeBytes === pack.sizeBytes;
      if (!isIntact) missing.push(pack);
    }
  }
  return missing;
}
