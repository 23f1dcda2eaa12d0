/** Builds the parts of a replica that work on its packs and on the archive. */
import {
  ArchiveManager,
  type ArchiveManagerParts,
} from "./archive/archive_manager.ts";
import { Ownership, type OwnershipParts } from "./archive/ownership.ts";
import {
  NewestManifest,
  type NewestManifestParts,
} from "./packs/newest_manifest.ts";
import { PackManager, type PackManagerParts } from "./packs/pack_manager.ts";
import { PackStorage, type PackStorageParts } from "./packs/pack_storage.ts";
import { StorageReports, type StorageReportsParts } from "./storage_reports.ts";

/** Creates the access to a replica's packs, and the reports that describe them. */
export function createPackParts(
  parts:
    & NewestManifestParts
    & Omit<
      PackStorageParts & StorageReportsParts,
      "newestManifest" | "storage"
    >,
): {
  newestManifest: NewestManifest;
  storage: PackStorage;
  reports: StorageReports;
} {
  const newestManifest = new NewestManifest(parts);
  const storage = new PackStorage({ ...parts, newestManifest });
  const reports = new StorageReports({ ...parts, storage, newestManifest });
  return { newestManifest, storage, reports };
}

/** Creates the background tasks for packs and the archive, and has the loop poll them. */
export function createStorageTasks(
  parts:
    & OwnershipParts
    & Omit<PackManagerParts, "archive">
    & Omit<ArchiveManagerParts, "ownership" | "packs">,
): { ownership: Ownership; packs: PackManager; archive: ArchiveManager } {
  const ownership = new Ownership(parts);
  const packs = new PackManager({ ...parts, archive: ownership });
  const archive = new ArchiveManager({ ...parts, ownership, packs });
  parts.loop.addTurnListener(() => packs.pollIfChanged());
  parts.loop.addTurnListener(() => archive.poll());
  return { ownership, packs, archive };
}
