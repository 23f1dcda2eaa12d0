/** Copies a manifest under a new name, for a cluster that changes its prefix. */
import { type Extent, Manifest, type Pack } from "./manifest.ts";
import { type EncodedManifest, encodeManifest } from "./manifest_codec.ts";
import { type Home, isArchived, type NameSequence } from "./names.ts";
import type { Pause } from "./run.ts";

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
  { manifest }: EncodedManifest,
  { names, home, pause }: RenameOptions,
): Promise<EncodedManifest> {
  const packs = new Map<string, Pack>();
  for (const pack of manifest.packs.values()) {
    await pause();
    const isMoved = home !== undefined && isArchived(pack);
    packs.set(pack.name, isMoved ? { ...pack, home } : pack);
  }
  const move = (extent: Extent): Extent => ({
    ...extent,
    pack: packs.get(extent.pack.name)!,
  });
  const logs = new Map(manifest.logs);
  for (const [logId, log] of logs) {
    await pause();
    logs.set(logId, { ...log, extents: log.extents.map(move) });
  }
  const renamed = new Manifest({
    ...manifest,
    name: names.next(),
    logs,
    packs,
  });
  return { manifest: renamed, bytes: await encodeManifest(renamed, pause) };
}
