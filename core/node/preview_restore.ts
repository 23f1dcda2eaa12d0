/** Computes the result of a restore from an archive without writing anything. */
import {
  readRestore,
  type RestoreRead,
  type RestoreReadOptions,
} from "../archive/restore_reader.ts";
import { Sections } from "../cluster/sections.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";
import { findMissingPacks } from "../archive/restore_holds.ts";
import type { LostRange } from "../pack/salvage.ts";
import { listLostRanges } from "./restored_packs.ts";

/** The result of a restore that has not been written. */
export interface RestorePreview extends RestoreRead {
  readonly sections: Sections;
  /** The records of missing packs. Damage inside a pack is not detected. */
  readonly lost: readonly LostRange[];
}

/** Resolves to the plan of a restore and the state that it yields. Rejects like `readRestore`. */
export async function previewRestore(
  options: RestoreReadOptions,
): Promise<RestorePreview> {
  const sections = new Sections({});
  const read = await readRestore({
    ...options,
    onStart: (state) => sections.reset(state.sections),
    onEntry: (entry) => sections.apply(toPendingEntry(entry)),
  });
  const manifest = read.manifest?.manifest;
  if (manifest === undefined || !options.allowMissingPacks) {
    return { ...read, sections, lost: [] };
  }
  const missing = await findMissingPacks(
    options.store,
    manifest.packs.values(),
  );
  const lost = listLostRanges(missing, { manifest, logs: sections.logs });
  return { ...read, sections, lost };
}
