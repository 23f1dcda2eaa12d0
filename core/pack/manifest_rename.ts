/** Copies a manifest under a new name, for a cluster that changes its prefix. */
import { PACK_LIMITS } from "./limits.ts";
import { Manifest } from "./manifest.ts";
import {
  type EncodedManifest,
  encodeManifest,
  encodeRoot,
} from "./manifest_codec.ts";
import { ManifestEditor } from "./manifest_editor.ts";
import { splitManifest } from "./manifest_splitter.ts";
import { type Home, isArchived, type NameSequence } from "./names.ts";
import { type Pause, pausePeriodically } from "./run.ts";

/** The options of `renameManifest`. */
export interface RenameOptions {
  readonly names: NameSequence;
  /** The new home of the archived packs. By default, they keep theirs. */
  readonly home?: Home | undefined;
  readonly pause: Pause;
}

/**
 * Returns a manifest with the same contents and format version under a new name.
 * It copies no packs.
 */
export async function renameManifest(
  { manifest: original, parts }: EncodedManifest,
  { names, home, pause }: RenameOptions,
): Promise<EncodedManifest> {
  const contents = home === undefined
    ? original
    : await movePacks(original, home, pause);
  if (parts !== undefined && home !== undefined) {
    const { partBytes } = PACK_LIMITS;
    return await splitManifest(contents, { names, partBytes, pause });
  }
  const header = { ...contents, name: names.next() };
  const manifest = new Manifest(header, contents.tables);
  const bytes = parts === undefined
    ? await encodeManifest(manifest, pause)
    : await encodeRoot({ ...header, parts }, pause);
  return { manifest, bytes, parts };
}

async function movePacks(
  manifest: Manifest,
  home: Home,
  pause: Pause,
): Promise<Manifest> {
  const step = pausePeriodically(pause);
  const editor = new ManifestEditor();
  for (const pack of manifest.packs.values()) {
    const moved = isArchived(pack) ? { ...pack, home } : pack;
    for (const extent of manifest.extentsOf(pack)) {
      await step();
      editor.add({ ...extent, pack: moved });
    }
  }
  for (const { logId, compaction } of manifest.logs.values()) {
    await step();
    editor.setProgress(logId, compaction);
  }
  return await editor.finish(manifest, pause);
}
