/** Copies the packs of a manifest to another archive, for a restore. */
import { crc32 } from "../bytes/crc32.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { ObjectStore } from "../object_store.ts";
import type { Manifest, Pack } from "../pack/manifest.ts";
import { isArchived, packKey } from "../pack/names.ts";
import type { ArchiveReader } from "./catalog.ts";
import { FolderListing } from "./folder_listing.ts";
import { isObjectError } from "./objects.ts";
import type { ArchiveProgress } from "./types.ts";

/** Maximum number of packs that are being copied. */
const COPIES_IN_FLIGHT_MAX = 4;

/** The options of `copyPacks`. */
export interface CopyPacksOptions {
  readonly source: ArchiveReader;
  readonly destination: ObjectStore;
  /** The prefix in the destination. */
  readonly prefix: string;
  /** Whether missing and damaged packs are left out. */
  readonly allowMissingPacks: boolean;
  readonly onProgress: (progress: ArchiveProgress) => void;
}

/** The packs that a restore has left out. */
export interface SkippedPacks {
  readonly missing: readonly Pack[];
  readonly damaged: readonly Pack[];
}

/**
 * Copies the archived packs that the destination does not have yet, and verifies
 * their checksums. Unless packs may be left out, it resolves to the error of one that
 * has disappeared from the source, and rejects with `corrupt` if one is damaged.
 */
export async function copyPacks(
  manifest: Manifest,
  options: CopyPacksOptions,
): Promise<SkippedPacks | ProglogError> {
  const { destination, prefix: home, allowMissingPacks, onProgress } = options;
  const present = new FolderListing(destination);
  await present.list(`${home}/packs/`);
  const packs = [...manifest.packs.values()].filter((pack) =>
    isArchived(pack) &&
    present.getSize(packKey({ ...pack, home })) !== pack.sizeBytes
  );
  const totalBytes = packs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const progress = {
    totalObjects: packs.length,
    totalBytes,
    doneObjects: 0,
    doneBytes: 0,
  };
  const [missing, damaged]: [Pack[], Pack[]] = [[], []];
  const failures: unknown[] = [];
  const copyRemaining = async (): Promise<void> => {
    while (packs.length > 0 && failures.length === 0) {
      const pack = packs.pop()!;
      await copyPack(pack, options).catch((error) => {
        if (!allowMissingPacks || !isObjectError(error)) failures.push(error);
        else (error.code === "not_found" ? missing : damaged).push(pack);
      });
      progress.doneObjects += 1;
      progress.doneBytes += pack.sizeBytes;
      onProgress({ ...progress });
    }
  };
  await Promise.all(
    Array.from({ length: COPIES_IN_FLIGHT_MAX }, copyRemaining),
  );
  const [failure] = failures;
  if (failure === undefined) return { missing, damaged };
  if (isProglogError(failure, "not_found")) return failure;
  throw failure;
}

async function copyPack(
  pack: Pack,
  { source, destination, prefix: home }: CopyPacksOptions,
): Promise<void> {
  const bytes = await source.get(packKey(pack));
  if (crc32(bytes) !== pack.checksum) {
    throw new ProglogError(
      "corrupt",
      `Cannot copy ${packKey(pack)}: its checksum does not match`,
      { details: { kind: "restore_packs" } },
    );
  }
  await destination.put(packKey({ ...pack, home }), bytes);
}
