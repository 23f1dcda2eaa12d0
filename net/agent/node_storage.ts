/** Exposes the packs and the archive of a replica to the service layer. */
import {
  type Hold,
  probeConditionalWrites,
} from "../../core/archive/owner_objects.ts";
import {
  type ArchiveReport,
  type ArchiveStatus,
  getArchiveProblem,
} from "../../core/archive/types.ts";
import type { StorageState } from "../../core/cluster/storage/storage_state.ts";
import type { Random } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import type { ArchiveAddress, ObjectStore } from "../../core/object_store.ts";
import type {
  AcceptLossOptions,
  LostRecords,
} from "../../core/replica/packs/types.ts";
import type { Command } from "../../core/cluster/replicated_state.ts";
import { createEraseCommand } from "../../core/replica/packs/erasure_progress.ts";
import type { Replica } from "../../core/replica/replica.ts";
import type * as api from "../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields } from "../rpc/types.ts";
import type { NodeStorage } from "../service/admin/agent_process.ts";
import { parseArchiveAddress } from "../store/address.ts";
import type { ArchiveAccess } from "./archive_access.ts";

/** Maximum number of damaged packs that a status names. */
const DAMAGED_NAMES_MAX = 10;
/** Maximum number of holds in a response. */
const HOLDS_MAX = 100;

/** The service layer's view of a replica's storage. */
export class ReplicaStorage implements NodeStorage {
  readonly parseAddress = parseArchiveAddress;
  readonly #replica: Replica;
  readonly #archives: ArchiveAccess;
  readonly #identity: { readonly clusterId: string };
  readonly #random: Random;
  #isVerifying = false;

  constructor(
    replica: Replica,
    { archives, identity, random }: {
      readonly random: Random;
      readonly archives: ArchiveAccess;
      readonly identity: { readonly clusterId: string };
    },
  ) {
    this.#replica = replica;
    this.#archives = archives;
    this.#identity = identity;
    this.#random = random;
  }

  get state(): StorageState {
    return this.#replica.sections.storage;
  }

  get prefix(): string {
    return this.state.getPrefix(this.#identity.clusterId);
  }

  createEraseCommand(): Command {
    return createEraseCommand(this.#replica.packStatus.oldestErasure);
  }

  enable(address: ArchiveAddress): Promise<void> {
    return this.#replica.archiveOwnership.enable(address);
  }

  changeAddress(
    address: ArchiveAddress,
    checkCopy: () => Promise<void>,
  ): Promise<void> {
    return this.#replica.archiveOwnership.changeAddress(address, checkCopy);
  }

  verifyCopy(
    options: Parameters<NodeStorage["verifyCopy"]>[0],
  ): Promise<ArchiveReport["problems"]> {
    const { compression } = this.#archives.packOptions;
    return this.#replica.verifyArchiveCopy({
      ...options,
      compression,
      deep: false,
    });
  }

  probeConditionalWrites(store: ObjectStore): Promise<boolean> {
    return probeConditionalWrites(store, {
      prefix: this.prefix,
      random: this.#random,
    });
  }

  fork(): Promise<Fields<api.ForkArchiveResponse>> {
    return this.#replica.archiveOwnership.fork();
  }

  async claim(
    options: { readonly dryRun: boolean },
  ): Promise<Fields<api.ClaimArchiveResponse>> {
    const { prefix, released } = await this.#replica.archiveOwnership.claim(
      options,
    );
    return { prefix, released: describeHolds(released, prefix) };
  }

  resetBackup(
    options: { readonly dryRun: boolean },
  ): Promise<Fields<api.ResetBackupResponse>> {
    return this.#replica.archiveOwnership.resetBackup(options);
  }

  acceptLoss(options: AcceptLossOptions): Promise<LostRecords[]> {
    return this.#replica.acceptLoss(options);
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
      const { compression } = this.#archives.packOptions;
      return await this.#replica.verifyArchive({
        ...options,
        store,
        compression,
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
  const {
    lastError,
    counters,
    damagedPacks,
    localBytes,
    oldestErasure: _,
    ...status
  } = replica.packStatus;
  const { archiveStatus, expiryClock: { pendingJump, correctedMs } } = replica;
  return {
    ...status,
    prefix: archive && archiveStatus.prefix,
    unmovedBytes: Math.max(status.unmovedBytes, archiveStatus.borrowedBytes),
    archive,
    settings,
    localPackBytes: localBytes,
    throttleBytesPerSecond: status.throttle?.bytesPerSecond ?? 0,
    isWaitingForBackup: status.isWaitingForBackup,
    blockingTransaction: status.blockingTransaction ?? "",
    throttleNode: status.throttle?.node ?? "",
    damagedPackCount: damagedPacks.length,
    damagedPacks: damagedPacks.slice(0, DAMAGED_NAMES_MAX),
    error: lastError?.message,
    erasureIndex: erasure.index,
    clockJumpMs: pendingJump?.sizeMs ?? 0,
    clockJumpRemainingMs: pendingJump?.remainingMs ?? 0,
    correctedClockMs: Math.round(correctedMs),
    erasureDeadlineMs: Math.ceil(status.erasureDeadlineMs ?? 0),
    writtenBytes: counters.writtenBytes + counters.copiedBytes,
    backup: describeBackup(archiveStatus),
  };
}

function describeBackup(
  status: ArchiveStatus,
): Fields<api.BackupStatus> | undefined {
  if (!status.isActive) return undefined;
  const { lagMs, lastError, holds, prefix } = status;
  return {
    ...status,
    lagMs: Math.round(lagMs),
    error: lastError?.message,
    problem: getArchiveProblem(lastError),
    holds: describeHolds(holds, prefix),
    omittedHoldCount: Math.max(0, holds.length - HOLDS_MAX),
  };
}

function describeHolds(
  holds: readonly Hold[],
  prefix: string,
): Fields<api.ArchiveHold>[] {
  return holds.slice(0, HOLDS_MAX).map(({ holder, timeMs }) => ({
    holder: holder === prefix ? "" : holder,
    sinceMs: timeMs,
  }));
}
