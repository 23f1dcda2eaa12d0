/** Exposes the packs and the archive of a replica to the service layer. */
import type { ArchiveReport, ArchiveStatus } from "../../core/archive/types.ts";
import { verifyArchive } from "../../core/archive/verify.ts";
import type { StorageState } from "../../core/cluster/storage_state.ts";
import { ProglogError } from "../../core/errors.ts";
import type { ArchiveAddress, ObjectStore } from "../../core/object_store.ts";
import type { PackStatus } from "../../core/replica/packs/types.ts";
import type { Replica } from "../../core/replica/replica.ts";
import type * as api from "../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields } from "../rpc/types.ts";
import type { NodeStorage } from "../service/admin/agent_process.ts";
import { parseArchiveAddress } from "../store/address.ts";
import type { ArchiveAccess } from "./archive_access.ts";

/** Maximum number of damaged packs that a status names. */
const DAMAGED_NAMES_MAX = 10;

/** The service layer's view of a replica's storage. */
export class ReplicaStorage implements NodeStorage {
  readonly parseAddress = parseArchiveAddress;
  readonly #replica: Replica;
  readonly #archives: ArchiveAccess;
  readonly #identity: { readonly clusterId: string };
  #isVerifying = false;

  constructor(
    replica: Replica,
    { archives, identity }: {
      readonly archives: ArchiveAccess;
      readonly identity: { readonly clusterId: string };
    },
  ) {
    this.#replica = replica;
    this.#archives = archives;
    this.#identity = identity;
  }

  get state(): StorageState {
    return this.#replica.sections.storage;
  }

  openForProbe(
    address: ArchiveAddress,
    onWarning: (message: string) => void,
  ): ObjectStore {
    return this.#archives.openForProbe(address, onWarning);
  }

  async verify(
    { signal, ...options }: Parameters<NodeStorage["verify"]>[0],
  ): Promise<ArchiveReport> {
    const store = this.#archives.open(this.#requireIdleArchive());
    const close = () => store.close();
    signal.addEventListener("abort", close);
    this.#isVerifying = true;
    try {
      const { manifest, sections: { logs } } = this.#replica;
      return await verifyArchive({
        ...options,
        store,
        clusterId: this.#identity.clusterId,
        compression: this.#archives.packOptions.compression,
        current: { manifest, starts: logs },
      });
    } finally {
      this.#isVerifying = false;
      signal.removeEventListener("abort", close);
      close();
    }
  }

  #requireIdleArchive(): ArchiveAddress {
    const { archive } = this.state;
    if (archive === undefined) {
      throw new ProglogError(
        "not_found",
        "Cannot verify the archive: the cluster has none",
        { details: { kind: "no_archive" } },
      );
    }
    if (!this.#isVerifying) return archive;
    throw new ProglogError(
      "conflict",
      "Cannot verify the archive: this node is already verifying it",
      { details: { kind: "verifying" } },
    );
  }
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
    backup: describeBackup(replica.archiveStatus),
  };
}

function describeBackup(
  status: ArchiveStatus,
): Fields<api.BackupStatus> | undefined {
  if (!status.isActive) return undefined;
  const error = status.lastError?.message;
  return { ...status, lagMs: Math.round(status.lagMs), error };
}

/** Reports whether packing has failed because of the cluster's feature level. */
export function isBlockedByFeatureLevel(
  { lastError }: Pick<PackStatus, "lastError">,
): boolean {
  return `${lastError?.details["kind"]}`.startsWith("feature_");
}
