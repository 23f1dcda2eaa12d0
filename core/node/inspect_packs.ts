/**
 * Checks and lists the manifest and the packs of a stopped replica. It reads no
 * archive, so it only counts the packs that are there.
 */
import { crc32 } from "../bytes/crc32.ts";
import type { Disk } from "../env.ts";
import { isProglogError } from "../errors.ts";
import type { DumpLine } from "../log/recovery/dump.ts";
import { isLost, type Manifest, type Pack } from "../pack/manifest.ts";
import { isArchived, LOCAL, LOST, packKey } from "../pack/names.ts";
import { NO_PAUSE } from "../pack/run.ts";
import { measureUsage } from "../pack/usage.ts";
import {
  MANIFEST_FILE_NAME,
  ManifestFiles,
} from "../replica/pack_store/manifest_files.ts";
import { PackFiles } from "../replica/pack_store/pack_files.ts";
import { inspectReplica } from "./inspect.ts";

/** The result of `verifyPackFiles`. */
export interface PackSummary {
  /** The name of the manifest, or "" if it is damaged. */
  readonly manifest: string;
  /** The number of records that the manifest lists, including deleted ones. */
  readonly records: number;
  /** The number of packs on the disk whose checksum matches. */
  readonly verified: number;
  /** The number of packs that are in the archive, and were not checked. */
  readonly archived: number;
  /** A description of each file that is missing or damaged. */
  readonly damage: readonly string[];
}

/**
 * Checks the manifest and the local packs in a replica's directory. Resolves to
 * undefined if it has no manifest.
 */
export async function verifyPackFiles(
  disk: Disk,
  directory: string,
): Promise<PackSummary | undefined> {
  const damage: string[] = [];
  const manifest = await loadManifest(disk, directory).catch((error) => {
    if (!isProglogError(error, "corrupt")) throw error;
    damage.push(error.message);
  });
  const summary = {
    manifest: "",
    records: 0,
    verified: 0,
    archived: 0,
    damage,
  };
  if (manifest === undefined) return damage.length > 0 ? summary : undefined;
  summary.manifest = manifest.name;
  for (const { extents } of manifest.logs.values()) {
    for (const extent of extents) {
      if (!isLost(extent)) summary.records += extent.count;
    }
  }
  const files = new PackFiles({ disk, directory });
  const present = files.list();
  const missing = new Set<Pack>();
  for (const pack of manifest.packs.values()) {
    if (pack.home === LOST) continue;
    if (pack.home !== LOCAL) summary.archived += 1;
    else if (!present.has(pack.name)) missing.add(pack);
    else if (await isIntact(files, pack)) summary.verified += 1;
    else damage.push(`Pack ${pack.name} is damaged`);
  }
  if (missing.size === 0) return summary;
  // A node removes a pack as soon as all its records are deleted.
  const { logs: starts, storage } = inspectReplica(disk, directory).sections;
  if (manifest.index < storage.resetIndex) return summary;
  const usages = await measureUsage(manifest, { starts, pause: NO_PAUSE });
  for (const { pack, extentCount } of usages) {
    if (extentCount > 0 && missing.has(pack)) {
      damage.push(`Pack ${pack.name} is missing`);
    }
  }
  return summary;
}

/** Yields a line for each range of a log's offsets that is in a pack. */
export async function* dumpManifest(
  disk: Disk,
  directory: string,
): AsyncGenerator<DumpLine> {
  const manifest = await loadManifest(disk, directory);
  for (const { extents } of manifest?.logs.values() ?? []) {
    for (const { pack, logId, fromOffset, endOffset, count } of extents) {
      yield {
        kind: "extent",
        pack: pack.name,
        ...(isArchived(pack) && { archiveKey: packKey(pack) }),
        ...(pack.home === LOST && { isLost: true }),
        logId,
        fromOffset,
        endOffset,
        recordCount: count,
      };
    }
  }
}

/** Loads the installed manifest in the directory of a replica, if it has one. */
export async function loadManifest(
  disk: Disk,
  directory: string,
): Promise<Manifest | undefined> {
  // A copy of the segments may be in any directory, beside unrelated files.
  if (!disk.exists(`${directory}/log`)) return undefined;
  const files = new ManifestFiles({ disk, directory });
  return (await files.load(MANIFEST_FILE_NAME))?.manifest;
}

async function isIntact(files: PackFiles, pack: Pack): Promise<boolean> {
  try {
    const range = { position: 0, length: pack.sizeBytes };
    return crc32(await files.read(pack.name, range)) === pack.checksum;
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    return false;
  }
}
