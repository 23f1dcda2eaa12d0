/** Exposes the packs and the archive of a replica to the service layer. */
import type { PackStatus } from "../../core/replica/packs/types.ts";
import type { Replica } from "../../core/replica/replica.ts";
import type * as api from "../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields } from "../rpc/types.ts";
import type { NodeStorage } from "../service/admin/agent_process.ts";
import { parseArchiveAddress } from "../store/address.ts";
import type { ArchiveAccess } from "./archive_access.ts";

/** Maximum number of damaged packs that a status names. */
const DAMAGED_NAMES_MAX = 10;

/** Returns the service layer's view of a replica's storage. */
export function createNodeStorage(
  replica: Replica,
  archives: ArchiveAccess,
): NodeStorage {
  return {
    state: replica.sections.storage,
    parseAddress: parseArchiveAddress,
    openForProbe: (address, onWarning) =>
      archives.openForProbe(address, onWarning),
  };
}

/** Returns the state of a replica's packs and archive. It performs no I/O. */
export function getStorageStatus(replica: Replica): Fields<api.StorageStatus> {
  const { archive, settings, erasure } = replica.sections.storage;
  const { lastError, counters, damagedPacks, localBytes, ...status } =
    replica.packStatus;
  return {
    ...status,
    archive,
    settings,
    localPackBytes: localBytes,
    damagedPackCount: damagedPacks.length,
    damagedPacks: damagedPacks.slice(0, DAMAGED_NAMES_MAX),
    error: lastError?.message,
    isBlockedByFeatureLevel: isBlockedByFeatureLevel({ lastError }),
    erasureIndex: erasure.index,
    erasureDeadlineMs: Math.ceil(status.erasureDeadlineMs ?? 0),
    writtenBytes: counters.writtenBytes + counters.copiedBytes,
  };
}

/** Reports whether packing has failed because of the cluster's feature level. */
export function isBlockedByFeatureLevel(
  { lastError }: Pick<PackStatus, "lastError">,
): boolean {
  return `${lastError?.details["kind"]}`.startsWith("feature_");
}
