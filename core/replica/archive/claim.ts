/**
 * Makes sure that only one history writes to a prefix. Copies of a cluster share
 * its ID and repeat its terms, so Raft does not fence them.
 *
 * 1. Before a leader uploads anything, it writes a head that names its last applied
 *    entry. It does so only if the latest head names an entry of its own history.
 *    All objects of a prefix are therefore from one history, even late ones.
 * 2. It reads the latest heads again after its write. Of two histories that race, at
 *    most one goes on. With conditional writes, exactly one does.
 * 3. A leader that finds another history writes and deletes nothing more, except
 *    for a hold on the packs that it needs. It checks periodically, even if idle.
 * 4. The owner keeps held packs. A new leader deletes nothing during a few check
 *    intervals, so that the leader of a copy has time to place its hold.
 * 5. A leader succeeds the writer of the latest head only if it knows that the
 *    writer's term has ended, or if no running owner responds to a probe.
 * 6. A cluster that is suspected of being a copy is treated as in rule 3.
 */
import {
  type BackupListing,
  Catalog,
  type ClusterArchive,
  hasRestorePoints,
  listBackup,
} from "../../archive/catalog.ts";
import {
  decodeTail,
  describeLastEntry,
  isObjectError,
  type Tail,
} from "../../archive/objects.ts";
import {
  createPrefix,
  createProbeKey,
  type Head,
  type Hold,
  listOwnerObjects,
  type OwnerObjects,
  probeConditionalWrites,
  readLatestHeads,
  writeHead,
} from "../../archive/owner_objects.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Random } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import {
  deleteObjects,
  isStoreFull,
  listObjects,
  type ObjectStore,
} from "../../object_store.ts";
import { manifestKey } from "../../pack/names.ts";
import { isDamageError } from "../errors.ts";
import type { ReplicaOptions } from "../types.ts";
import type { History, Kinship } from "./history.ts";
import type { Holds } from "./holds.ts";
import type { Origin } from "./origin.ts";
import {
  conflictError,
  copyError,
  foreignError,
  getOwnerErrorKind,
  missingError,
  runningOwnerError,
} from "./owner_errors.ts";
import type { QuorumSync } from "./quorum_sync.ts";
import type { CopySuspicion } from "./suspicion.ts";
import type { ArchiveTerm } from "./term.ts";

/** The number of check intervals during which a new leader deletes nothing. */
const GRACE_INTERVALS = 3;
/** The number of sequence numbers whose heads are kept, for readers in flight. */
const HEADS_KEPT = 2;
/** Maximum number of heads that one advance writes. */
const WRITE_ATTEMPTS_MAX = 4;
/**
 * The time between the listings of an operator's probe, in check intervals. The probe
 * must end within the default timeout of a client, which is two intervals.
 */
const OPERATOR_PROBE_INTERVALS = 0.8;

/** The dependencies of `Claim`. */
export interface ClaimParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly term: ArchiveTerm;
  readonly history: History;
  readonly origin: Origin;
  readonly holds: Holds;
  readonly quorumSync: QuorumSync;
  readonly suspicion: CopySuspicion;
  /** The first term in which this process has known a leader. */
  readonly firstTerm: number;
  /** Resolves when a quorum has confirmed the current leader. */
  readonly catchUp: (signal: AbortSignal) => Promise<void>;
}

/** The state of a prefix that has passed a check. */
interface Checked {
  readonly objects: OwnerObjects;
  /** The highest entry that a head names, or 0. */
  readonly headIndex: number;
}

/** The right of one leader to write to its cluster's prefix. */
export class Claim {
  /** The last entry that must never be uploaded, or 0. See `Head.floorIndex`. */
  floorIndex = 0;
  /** The holds of other clusters, as of the last check. */
  holds: readonly Hold[] = [];
  /** The reason why the last check denied the claim, if it did. */
  denial: ProglogError | undefined;
  readonly #parts: ClaimParts;
  #lastOperation: Promise<unknown> = Promise.resolve();
  /** Whether the prefix had a backup before this term; unset until the first check. */
  #wasInUse: boolean | undefined;
  /** The last entry that is known to be covered by a head or by `floorIndex`. */
  #vouchedIndex = 0;
  /** The tail objects without a receipt that have been compared. */
  readonly #comparedKeys = new Set<string>();
  #isConditional: boolean | undefined;
  /** The monotonic time at which a head first named an entry of this term. */
  #claimedAtMs: number | undefined;
  /** Whether an operator has declared that no other cluster uses the prefix. */
  #isForced = false;
  /** The highest entry of a head whose writer this leader may succeed. */
  #succeededIndex = 0;
  /** The result of the last check that passed, and the monotonic time of its start. */
  #lastCheck = { headIndex: Infinity, atMs: -Infinity };
  #probing: Promise<void> | undefined;

  constructor(parts: ClaimParts) {
    this.#parts = parts;
  }

  /** Whether the last check passed, and no other cluster runs as the owner. */
  get isOwner(): boolean {
    return this.denial === undefined &&
      this.#lastCheck.headIndex <= this.#succeededIndex;
  }

  /** Whether, in addition, this leader has written a head. */
  get isClaimed(): boolean {
    return this.isOwner && this.#claimedAtMs !== undefined;
  }

  /** Whether, in addition, the leader of a copy has had time to place its hold. */
  get isSettled(): boolean {
    const { term } = this.#parts;
    const graceMs = this.#wasInUse ? GRACE_INTERVALS * term.checkIntervalMs : 0;
    return this.isClaimed && term.nowMs - this.#claimedAtMs! >= graceMs;
  }

  /** Resolves if the prefix holds only this cluster's history. It writes no head. */
  async check(): Promise<OwnerObjects> {
    return (await this.#serialize(() => this.#check())).objects;
  }

  /**
   * Resolves if this cluster is the owner, according to a check that is at most one
   * interval old. It probes for a running owner if necessary, and writes no head.
   */
  async confirm(): Promise<void> {
    const { term } = this.#parts;
    const isRecent = term.nowMs - this.#lastCheck.atMs <= term.checkIntervalMs;
    if (!isRecent || !this.isOwner) await this.check();
    while (!this.isOwner) {
      if (this.denial !== undefined) throw this.denial;
      await (this.#probing ??= this.#probe()
        .finally(() => this.#probing = undefined));
    }
  }

  /**
   * Claims the prefix for all applied entries. Resolves to false if they cannot be
   * made durable on a majority in time, and rejects if the claim is denied.
   */
  async advance(): Promise<boolean> {
    if (!this.isOwner) await this.confirm();
    return await this.#serialize(() => this.#advance());
  }

  /**
   * Rejects if an operator may not force the claim, because the prefix holds another
   * history or its owner is running. It writes only probes.
   */
  async checkCanForce(): Promise<void> {
    const { term, options: { random } } = this.#parts;
    try {
      await this.check();
    } catch (error) {
      const kind = getOwnerErrorKind(error);
      if (kind === "archive_missing") return;
      if (kind !== "archive_copy" && !isDamageError(error)) throw error;
    }
    if (this.isOwner) return;
    const isRunning = await isOwnerRunning({
      term,
      random,
      intervalMs: OPERATOR_PROBE_INTERVALS * term.checkIntervalMs,
      listProbes: async () => (await listOwnerObjects(term.archive)).probeKeys,
    }).catch((error) => {
      // Only a forced claim allows a sweep of a store that accepts no probe.
      if (!isStoreFull(error)) throw error;
      return false;
    });
    // A leader that has become the owner in the meantime deletes its own probes.
    if (isRunning && !this.isOwner) throw runningOwnerError(term.prefix);
  }

  /**
   * Advances although the cluster may be a copy, or the archive seems to be missing.
   * It still rejects if the prefix is known to hold another history.
   */
  force(): Promise<boolean> {
    return this.#serialize(async () => {
      this.#isForced = true;
      try {
        return await this.#advance();
      } finally {
        this.#isForced = false;
      }
    });
  }

  /** Rejects if a version that writes no heads has uploaded another history. */
  checkListing(listing: BackupListing): Promise<void> {
    return this.#serialize(() => this.#checkListing(listing));
  }

  /** Checks the prefix, and deletes the owner's objects that have been superseded. */
  async maintain(): Promise<void> {
    const { term, holds, catchUp } = this.#parts;
    const objects = await this.check();
    // An idle cluster has nothing else that would renew its claim after a denial.
    if (!this.isClaimed && !await this.advance()) return;
    const sequence = objects.heads.at(-1)?.sequence ?? 0;
    const obsolete = [
      ...objects.heads.filter((head) => head.sequence <= sequence - HEADS_KEPT),
      ...await holds.selectMistaken(objects.holds),
    ];
    // A replaced leader must not respond to the probe of its successor.
    if (objects.probeKeys.length > 0) await catchUp(term.signal);
    const keys = [...obsolete.map(({ key }) => key), ...objects.probeKeys];
    await deleteObjects(term.store, keys, { beforeBatch: term.pause });
  }

  /** Resolves when no operation is running. */
  async waitUntilIdle(): Promise<void> {
    await Promise.allSettled([this.#probing]);
    await this.#lastOperation;
  }

  /** Succeeds the writer of the latest head, or rejects if it is still running. */
  async #probe(): Promise<void> {
    const { term, suspicion, options: { random } } = this.#parts;
    const { headIndex } = this.#lastCheck;
    const listProbes = async () => (await this.check()).probeKeys;
    const intervalMs = term.checkIntervalMs;
    if (await isOwnerRunning({ term, random, intervalMs, listProbes })) {
      await this.#serialize(() => suspicion.recordConflict(term));
      await this.check();
    } else this.#succeed(headIndex);
  }

  #succeed(headIndex: number): void {
    this.#succeededIndex = Math.max(this.#succeededIndex, headIndex);
  }

  async #advance(): Promise<boolean> {
    const { term, history, quorumSync, sections, options } = this.#parts;
    const { prefix, store } = term;
    const entry = await history.identifyApplied();
    // A power loss must not remove the entry, or the cluster would look like a copy.
    if (!await quorumSync.sync(logIndex(entry.index), term)) return false;
    const { random, clock } = options;
    let checked = await this.#check();
    for (let attempt = 0; checked.headIndex < entry.index; attempt++) {
      if (!this.isOwner) return false;
      // Another attempt is needed only if a replaced leader's write came first.
      if (attempt === WRITE_ATTEMPTS_MAX) {
        throw new ProglogError(
          "unavailable",
          `Cannot use the archive: it does not list the objects that were just written to ${prefix}/owner/`,
        );
      }
      const isConditional = this.#isConditional ??
        await probeConditionalWrites(store, { prefix, random });
      const head: Head = {
        entry,
        floorIndex: this.floorIndex,
        timeMs: Math.max(0, Math.floor(clock.wallMs())),
        manifestName: sections.storage.published.name,
      };
      const sequence = (checked.objects.heads.at(-1)?.sequence ?? 0) + 1;
      term.check();
      await writeHead(store, head, { prefix, sequence, isConditional, random });
      this.#isConditional = isConditional;
      checked = await this.#check();
    }
    if (this.#isForced) await this.#parts.suspicion.dismiss(term);
    this.#claimedAtMs ??= term.nowMs;
    return true;
  }

  async #check(): Promise<Checked> {
    const { term, origin, holds, suspicion } = this.#parts;
    const { prefix } = term;
    await origin.load(prefix);
    await suspicion.update(term);
    const atMs = term.nowMs;
    const { objects, heads } = await readOwner(term.archive);
    if (heads.length === 0) await this.#checkIsPresent();
    const mistaken = await holds.selectMistaken(objects.holds);
    this.holds = objects.holds.filter((hold) => !mistaken.includes(hold));
    const ownHeads: Head[] = [];
    for (const head of heads) {
      const kinship = await this.#compare(head);
      if (kinship === "same") ownHeads.push(head);
      else this.#acceptUnknown(head.entry.index);
      this.floorIndex = Math.max(this.floorIndex, head.floorIndex);
    }
    const headIndex = Math.max(0, ...heads.map(({ entry }) => entry.index));
    this.#vouchedIndex = Math.max(this.#vouchedIndex, headIndex);
    if (this.#wasInUse === undefined || heads.length === 0) {
      const listing = await listBackup(term.archive);
      await this.#checkListing(listing);
      this.#wasInUse ??= headIndex > 0 || listing.points.length > 0;
    }
    await suspicion.acceptHeads(term, ownHeads);
    if (!suspicion.isSuspected) await origin.clear();
    else if (!this.#isForced) {
      throw suspicion.isConflict ? conflictError(prefix) : copyError(prefix);
    }
    term.check();
    const isSuccessor = ownHeads.length === heads.length &&
      ownHeads.every((head) => this.#isFromPredecessor(head));
    if (isSuccessor || this.#isForced) this.#succeed(headIndex);
    this.#lastCheck = { headIndex, atMs };
    this.denial = undefined;
    return { objects, headIndex };
  }

  /**
   * Reports whether the writer of a head of this history cannot be leading another
   * cluster: it has led this process, or it was this node and has stopped in order.
   * All leaders of a clone have later terms than the head that it inherits.
   */
  #isFromPredecessor({ entry }: Head): boolean {
    const { firstTerm, origin } = this.#parts;
    return entry.term >= firstTerm || entry.term === origin.releasedTerm;
  }

  /** Throws unless a store without a head is the archive, and not an empty stand-in. */
  async #checkIsPresent(): Promise<void> {
    const { term: { store, prefix }, sections: { storage: { published } } } =
      this.#parts;
    if (this.#isForced) return await createPrefix(store, prefix);
    const isPresent = published.home === prefix
      ? await exists(store, manifestKey(published))
      : await hasRestorePoints(store);
    if (!isPresent) throw missingError(prefix);
  }

  /** Compares a head with this node's history. Throws if it is from another one. */
  async #compare(
    { entry, manifestName }: Pick<Head, "entry" | "manifestName">,
  ): Promise<Exclude<Kinship, "different">> {
    const { term, history, sections } = this.#parts;
    await history.reaches(entry.index);
    const kinship = await history.compare(entry).catch((error) => {
      if (!this.#isForced || !isDamageError(error)) throw error;
      return "same" as const;
    });
    const isForeign = kinship === "different" ||
      (kinship === "unknown" && manifestName > sections.storage.published.name);
    if (isForeign) throw foreignError(term.prefix, entry.index);
    return kinship;
  }

  /**
   * Takes over from an entry that this node has dropped, as it may during an outage
   * of the archive. The history is almost certainly its own, unless a copy of the
   * cluster is known. Even so, no restore may continue it.
   */
  #acceptUnknown(index: number): void {
    const { prefix } = this.#parts.term;
    if (index <= this.#vouchedIndex && this.isClaimed) return;
    if (!this.#isForced && this.holds.some(({ holder }) => holder === prefix)) {
      throw conflictError(prefix);
    }
    this.floorIndex = Math.max(this.floorIndex, index + 1);
  }

  /** Compares the newest objects for which no head vouches, as in an archive without heads. */
  async #checkListing(listing: BackupListing): Promise<void> {
    const { term, history } = this.#parts;
    const { lastIndex, points, tails } = Catalog.fromListing(listing);
    if (!await history.reaches(lastIndex)) {
      throw foreignError(term.prefix, lastIndex);
    }
    const manifestName = points.at(-1)?.manifestName ?? "";
    // A tail without a receipt may be foreign although the head has passed it.
    const latest = listing.tails.filter(({ key }) => !listing.receipts.has(key))
      .reduce<Tail | undefined>(
        (a, b) => a && a.timeMs > b.timeMs ? a : b,
        undefined,
      );
    if (latest !== undefined && !this.#comparedKeys.has(latest.key)) {
      await this.#compareTail(latest, "");
      this.#comparedKeys.add(latest.key);
    }
    if (lastIndex <= this.#vouchedIndex) return;
    const last = tails.at(-1);
    const isOwn = last?.lastIndex === lastIndex &&
      await this.#compareTail(last, manifestName) === "same";
    if (!isOwn) this.#acceptUnknown(lastIndex);
    this.#vouchedIndex = lastIndex;
  }

  async #compareTail(tail: Tail, manifestName: string): Promise<Kinship> {
    const bytes = await this.#parts.term.store.get(tail.key).then((bytes) => {
      decodeTail(tail, bytes);
      return bytes;
    }).catch((error) => {
      if (!isObjectError(error)) throw error;
    });
    if (bytes === undefined) return "unknown";
    return await this.#compare({
      entry: describeLastEntry(bytes),
      manifestName,
    });
  }

  /** Runs an operation after the earlier ones, and acts on a denial. */
  #serialize<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(() => {
      this.#parts.term.check();
      return operation().catch(async (error) => {
        await this.#handleDenial(error);
        throw error;
      });
    });
    this.#lastOperation = result.catch(() => undefined);
    return result;
  }

  async #handleDenial(error: unknown): Promise<void> {
    const { term, suspicion, holds, sections, options: { watcher } } =
      this.#parts;
    const kind = getOwnerErrorKind(error);
    if (kind === undefined || !isProglogError(error)) return;
    if (this.denial === undefined) {
      watcher.warn?.("stopped using the archive; run `proglog doctor`", error);
    }
    this.denial = error;
    this.#claimedAtMs = undefined;
    if (kind === "archive_missing") return;
    // The denial is the error to report. The next check tries the hold again.
    await holds.place(term.prefix, {
      bound: sections.storage.published.name,
      isTentative: kind === "archive_copy",
    }).catch(
      (cause) => {
        if (!isProglogError(cause)) throw cause;
      },
    );
    if (kind === "archive_foreign") await suspicion.recordConflict(term);
  }
}

/** Lists the owner's objects of a prefix, and reads its latest heads. */
export async function readOwner(
  archive: ClusterArchive,
): Promise<
  { readonly objects: OwnerObjects; readonly heads: readonly Head[] }
> {
  for (let attemptsLeft = 2;; attemptsLeft--) {
    const objects = await listOwnerObjects(archive);
    try {
      return { objects, heads: await readLatestHeads(archive.store, objects) };
    } catch (error) {
      if (attemptsLeft === 0 || !isProglogError(error, "not_found")) {
        throw error;
      }
    }
  }
}

async function exists(store: ObjectStore, key: string): Promise<boolean> {
  return !(await listObjects(store, key).next()).done;
}

/** The number of listings within which a running owner deletes a probe. */
const LISTINGS_MAX = 2;
/** The number of probes that must disappear. One may be lost for other reasons. */
const DELETIONS_MIN = 2;

/** The input of `isOwnerRunning`. */
interface OwnerProbe {
  readonly term: ArchiveTerm;
  readonly random: Random;
  /** The delay before each listing. It must exceed half of the owner's check interval. */
  readonly intervalMs: number;
  /** Lists the keys of the probes. It may reject to cancel the wait. */
  readonly listProbes: () => Promise<readonly string[]>;
}

/**
 * Resolves to whether the owner of a prefix is running. A clone of its devices has
 * its history and its creation times, and looks like the owner after a crash.
 *
 * A running owner deletes all probe objects at each of its checks. A
 * leader therefore writes a probe, and watches whether it disappears.
 */
async function isOwnerRunning(probe: OwnerProbe): Promise<boolean> {
  for (let count = 0; count < DELETIONS_MIN; count++) {
    if (!await isProbeDeleted(probe)) return false;
  }
  return true;
}

async function isProbeDeleted(
  { term, random, intervalMs, listProbes }: OwnerProbe,
): Promise<boolean> {
  const key = createProbeKey(term.prefix, random);
  await term.store.put(key, EMPTY_BYTES);
  for (let count = 0; count < LISTINGS_MAX; count++) {
    await term.sleep(intervalMs);
    if (!(await listProbes()).includes(key)) return true;
  }
  return false;
}
