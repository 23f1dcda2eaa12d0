/**
 * Decides whether a replica may write to its cluster's prefix in the archive, and
 * carries out the operator's decisions if it may not. claim.ts has the protocol.
 */
import { listBackup } from "../../archive/catalog.ts";
import { receiptKey } from "../../archive/objects.ts";
import {
  createPrefix,
  type Hold,
  sourceKey,
} from "../../archive/owner_objects.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { generateClusterId } from "../../cluster/node_identity.ts";
import {
  encodeStorageCommand,
  type StorageCommand,
} from "../../cluster/storage/storage_state.ts";
import { proposeFence } from "../../cluster/transactions/fence_label.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import {
  type ArchiveAddress,
  deleteObjects,
  isSameAddress,
  isStoreFull,
} from "../../object_store.ts";
import { notLeaderError, rejectedError, stoppingError } from "../errors.ts";
import type { Proposals } from "../proposals/proposals.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import { Claim, readOwner } from "./claim.ts";
import { History } from "./history.ts";
import { Holds } from "./holds.ts";
import { Origin } from "./origin.ts";
import { foreignError, getOwnerErrorKind } from "./owner_errors.ts";
import { QuorumSync } from "./quorum_sync.ts";
import { CopySuspicion } from "./suspicion.ts";
import { ArchiveTerm, type ArchiveTermParts } from "./term.ts";

/** The dependencies of `Ownership`. */
export interface OwnershipParts extends ArchiveTermParts {
  readonly log: Log;
  readonly manifests: Pick<ManifestStore, "stored">;
  readonly reports: StorageReports;
  readonly proposals: Pick<Proposals, "execute">;
  readonly commands: TaskCommands;
  /** Resolves when this node has applied every entry that was committed before. */
  readonly catchUp: (signal: AbortSignal) => Promise<void>;
  /** Called after an operator's repair, so that work that has failed need not back off. */
  readonly onRepaired: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/** The state of the ownership during one leader's term. */
export interface OwnerTerm {
  readonly term: ArchiveTerm;
  readonly claim: Claim;
  readonly holds: Holds;
}

/** The result of `Ownership.fork`. */
export interface ForkResult {
  /** The cluster's prefix after the call. */
  readonly prefix: string;
  /** The prefix that it has left, or undefined if it already owned its prefix. */
  readonly previousPrefix: string | undefined;
}

/** The result of `Ownership.claim`. */
export interface ClaimResult {
  readonly prefix: string;
  /** The holds of other clusters that were removed. */
  readonly released: readonly Hold[];
}

/** A replica's part in the ownership of its cluster's prefix. */
export class Ownership {
  readonly quorumSync: QuorumSync;
  readonly #parts: OwnershipParts;
  readonly #origin: Origin;
  readonly #suspicion: CopySuspicion;
  readonly #history: History;
  readonly #stopping = new AbortController();
  #current: OwnerTerm | undefined;
  /** The first term in which this process has known a leader. */
  #firstTerm = Infinity;
  /** The last term in which this process has led, or 0. */
  #ledTerm = 0;
  /** The number of changes of the archive's address that are in progress. */
  #addressChangeCount = 0;
  /** Resolves when the claims of earlier terms have no running operation. */
  #ending: Promise<unknown> = Promise.resolve();

  constructor(parts: OwnershipParts) {
    const { log, pendingEntries, reports, sections } = parts;
    const { signal } = this.#stopping;
    this.#parts = parts;
    this.#origin = new Origin(parts);
    this.#suspicion = new CopySuspicion({ ...parts, origin: this.#origin });
    reports.getOriginReport = () => this.#suspicion.report;
    this.#history = new History({
      log,
      pendingEntries,
      catchUp: () => parts.catchUp(signal),
      checkIsOpen: () => {
        if (signal.aborted) throw stoppingError();
      },
    });
    this.quorumSync = new QuorumSync(parts);
    reports.getSyncReport = () =>
      sections.storage.archive && this.quorumSync.report;
  }

  /**
   * Returns the current term, or undefined unless this node leads a cluster with an
   * archive. It is cheap enough to run after each iteration of the event loop.
   */
  poll(): OwnerTerm | undefined {
    const { options, sections, loop, storage, onFailure } = this.#parts;
    if (this.#current?.term.isCurrent) return this.#current;
    this.#endTerm();
    if (sections.storage.archive === undefined || storage.prefix === "") {
      return undefined;
    }
    if (this.#stopping.signal.aborted) return undefined;
    if (!this.#origin.isLoaded) {
      this.#origin.load(storage.prefix).catch(onFailure);
    }
    this.#suspicion.poll();
    const { leadership } = loop;
    if (leadership.leaderId !== undefined) {
      this.#firstTerm = Math.min(this.#firstTerm, leadership.term);
    }
    if (!loop.isWritableLeader) return undefined;
    this.#ledTerm = leadership.term;
    const history = this.#history;
    const term = new ArchiveTerm(this.#parts);
    const holds = new Holds({ options, term, history });
    const claim = new Claim({
      options,
      sections,
      term,
      history,
      holds,
      origin: this.#origin,
      quorumSync: this.quorumSync,
      suspicion: this.#suspicion,
      firstTerm: this.#firstTerm,
      catchUp: this.#parts.catchUp,
    });
    return this.#current = { term, claim, holds };
  }

  /**
   * Resolves when this node has confirmed, as the leader, that its cluster owns a
   * prefix. Only then may it write objects there.
   */
  async confirmOwnership(prefix: string): Promise<void> {
    const { term, claim } = this.#requireTerm();
    if (prefix !== term.prefix) {
      throw notLeaderError(this.#parts.loop.leadership.leaderId);
    }
    if (!await claim.advance()) throw notDurableError();
  }

  /**
   * Resolves to the reason why this node's cluster may not use its prefix, if there
   * is one. A node without a leader can recognize only some of them.
   */
  async findDenial(): Promise<ProglogError | undefined> {
    const claim = this.poll()?.claim;
    try {
      await (claim?.check() ?? this.#checkAsFollower());
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (getOwnerErrorKind(error) !== undefined) return error;
      if (error.code !== "not_leader" && "archive" in error.details) {
        throw error;
      }
    }
    return undefined;
  }

  /** Reports whether this follower would be able to use the prefix as the leader. */
  async couldLead(): Promise<boolean> {
    const { prefix } = this.#parts.storage;
    const { ownHeads, hasHead } = await this.#checkAsFollower();
    if (this.#origin.isRefutedBy(prefix, ownHeads)) await this.#origin.clear();
    return hasHead && !this.#suspicion.isSuspected;
  }

  async #checkAsFollower() {
    const { storage } = this.#parts;
    const { prefix } = storage;
    const { heads } = await readOwner({
      store: storage.getArchive(),
      clusterId: prefix,
    });
    const ownHeads = [];
    for (const head of heads) {
      await this.#history.reaches(head.entry.index);
      const kinship = await this.#history.compare(head.entry);
      if (kinship === "different") throw foreignError(prefix, head.entry.index);
      if (kinship === "same") ownHeads.push(head);
    }
    return { ownHeads, hasHead: heads.length > 0 };
  }

  /** Makes an address that of the cluster's archive. It runs on the leader. */
  async enable(address: ArchiveAddress): Promise<void> {
    const { options: { packs }, sections, storage } = this.#parts;
    const { archive } = sections.storage;
    // At the same address, the mark would make an unmounted share look like the archive.
    if (
      packs !== undefined &&
      (archive === undefined || !isSameAddress(archive, address))
    ) {
      const store = packs.openArchive(address);
      await createPrefix(store, storage.prefix).finally(() => store.close());
    }
    await this.#execute({ kind: "archive", address });
  }

  /**
   * Replaces the address of the archive with that of a copy, if `checkCopy` resolves.
   * No pack is published in the meantime, because the copy would lack it.
   */
  async changeAddress(
    address: ArchiveAddress,
    checkCopy: () => Promise<void>,
  ): Promise<void> {
    const { term } = this.#requireTerm();
    const { sections, manifests } = this.#parts;
    this.#addressChangeCount += 1;
    try {
      // This empty command is applied after any publication that is in flight.
      await this.#execute({ kind: "configure", change: {} });
      if (manifests.stored.manifest.name < sections.storage.published.name) {
        throw new ProglogError(
          "unavailable",
          "Cannot check the new address: the leader has not installed the latest manifest yet",
          { outcome: "not_done" },
        );
      }
      await checkCopy();
      term.check();
      await this.enable(address);
    } finally {
      this.#addressChangeCount -= 1;
    }
  }

  /** Whether `changeAddress` is running, so that no job may publish archived packs. */
  get isChangingAddress(): boolean {
    return this.#addressChangeCount > 0;
  }

  /**
   * Continues under a new prefix, if another cluster may own the current one. The
   * packs move in the background, and are held until they have. It runs on the leader.
   */
  async fork(): Promise<ForkResult> {
    const { options: { packs, random, clock }, proposals } = this.#parts;
    const { term, claim } = this.#requireTerm();
    const confirmed = claim.check().then(() => claim.confirm());
    const denial = await confirmed.then(() => undefined, (error) => {
      const kind = getOwnerErrorKind(error);
      if (kind === undefined || kind === "archive_missing") throw error;
      return kind;
    });
    if (denial === undefined) {
      return { prefix: term.prefix, previousPrefix: undefined };
    }
    // The fork gives up the other history, in which producers may have written.
    const { transactions } = this.#parts.sections;
    if (denial === "archive_foreign" && transactions.isInUse) {
      await proposeFence(proposals);
    }
    const prefix = generateClusterId(random, clock.wallMs());
    await createPrefix(term.store, prefix);
    await term.store.put(
      sourceKey({ prefix, source: term.prefix }),
      EMPTY_BYTES,
    );
    term.check();
    const clusterId = packs?.getClusterId() ?? "";
    await this.#execute({ kind: "fork", fork: { clusterId, prefix } });
    this.#parts.onRepaired();
    return { prefix, previousPrefix: term.prefix };
  }

  /**
   * Declares that no other cluster uses the prefix: continues in it, and removes all
   * holds. It rejects if the prefix holds another history, or if its owner is running.
   * It runs on the leader.
   */
  async claim({ dryRun }: { readonly dryRun: boolean }): Promise<ClaimResult> {
    const { term, claim } = this.#requireTerm();
    await claim.checkCanForce();
    if (dryRun) return { prefix: term.prefix, released: claim.holds };
    if (!await claim.force()) throw notDurableError();
    const released = claim.holds;
    await deleteObjects(term.store, released.map(({ key }) => key), {
      beforeBatch: term.pause,
    });
    // The tasks start again without their failures.
    term.restart();
    this.#parts.onRepaired();
    return { prefix: term.prefix, released };
  }

  /** Deletes the continuous backup, which then starts again. It runs on the leader. */
  async resetBackup(
    options: { readonly dryRun: boolean },
  ): Promise<ResetResult> {
    return await resetBackup(this.#requireTerm(), options);
  }

  /** Ends the current term. Its requests end when the store is closed. */
  cancel(): void {
    this.#stopping.abort();
    this.#endTerm();
  }

  /**
   * Records an orderly stop, so that the next process need not probe for this one.
   * A failure of the write only delays the backup after the next start.
   */
  release(): void {
    if (this.#ledTerm === 0) return;
    this.#origin.release(this.#ledTerm).catch((error) => {
      if (!isProglogError(error)) this.#parts.onFailure(error);
    });
  }

  /** Resolves when no operation is running. Call `cancel` first. */
  async waitUntilIdle(): Promise<void> {
    await this.#ending;
    await this.#origin.waitUntilIdle();
    await this.quorumSync.waitUntilIdle();
  }

  #endTerm(): void {
    if (this.#current === undefined) return;
    const { term, claim } = this.#current;
    this.#current = undefined;
    term.stop();
    this.#ending = this.#ending.then(() => claim.waitUntilIdle());
  }

  #requireTerm(): OwnerTerm {
    const { sections, loop } = this.#parts;
    const current = this.poll();
    if (current !== undefined) return current;
    if (!loop.isWritableLeader || sections.storage.archive !== undefined) {
      throw notLeaderError(loop.leadership.leaderId);
    }
    throw new ProglogError(
      "not_found",
      "Cannot use the archive: the cluster has none",
      {
        details: { kind: "no_archive" },
      },
    );
  }

  async #execute(command: StorageCommand): Promise<void> {
    const result = await this.#parts.proposals.execute(
      encodeStorageCommand(command),
    );
    if (!result.ok) throw rejectedError(result);
  }
}

function notDurableError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot use the archive: a majority of the voters has not synced its log in time",
    { outcome: "not_done" },
  );
}

/** The objects that `resetBackup` deletes. */
interface ResetResult {
  readonly objectCount: number;
  readonly sizeBytes: number;
}

/**
 * Deletes a cluster's restore points and tail objects at an operator's request,
 * and ends the term, so that the next one lists the store.
 *
 * It frees a store in which a new chain does not fit beside the old one. No sweep
 * does that, because nothing can be restored until the new chain is complete.
 */
async function resetBackup(
  { term, claim }: { readonly term: ArchiveTerm; readonly claim: Claim },
  { dryRun }: { readonly dryRun: boolean },
): Promise<ResetResult> {
  await claim.check();
  const { receipts, points, tails } = await listBackup(term.archive);
  const objects = [...points, ...tails];
  const sizeBytes = objects.reduce((sum, object) => sum + object.sizeBytes, 0);
  const result = { objectCount: objects.length, sizeBytes };
  if (dryRun) return result;
  await claim.confirm().catch((error) => {
    // This command is the only way to free a store that accepts not even a probe.
    if (!isStoreFull(error)) throw error;
  });
  const phases = [
    receipts.values().map(receiptKey),
    points.map(({ key }) => key),
    tails.map(({ key }) => key),
  ];
  try {
    for (const keys of phases) {
      await deleteObjects(term.store, keys, { beforeBatch: term.pause });
    }
  } finally {
    term.restart();
  }
  return result;
}
