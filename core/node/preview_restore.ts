/** Computes the result of a restore from an archive without writing anything. */
import {
  readRestore,
  type RestoreRead,
  type RestoreReadOptions,
} from "../archive/restore_reader.ts";
import { Sections } from "../cluster/sections.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";

/** Resolves to the plan of a restore and the state that it yields. Rejects like `readRestore`. */
export async function previewRestore(
  options: RestoreReadOptions,
): Promise<RestoreRead & { readonly sections: Sections }> {
  const sections = new Sections({});
  const read = await readRestore({
    ...options,
    onStart: (state) => sections.reset(state.sections),
    onEntry: (entry) => sections.apply(toPendingEntry(entry)),
  });
  return { ...read, sections };
}
