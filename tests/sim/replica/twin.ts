/**
 * The fault in which a second cluster starts from copies of all disks, and uses the
 * same archive. It is a test copy if it starts while the original runs, and a rollback
 * if it starts after the original has stopped.
 *
 * The twin has a network without faults, and its own model of the default log. Once it
 * has a prefix, its clocks jump by days, and it is restored to a point in time.
 */
import {
  encodeStorageCommand,
  type StorageCommand,
} from "../../../core/cluster/storage/storage_state.ts";
import { isProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { isArchived, packKey } from "../../../core/pack/names.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { TWIN_PREFIX } from "../world/archive.ts";
import { toMember } from "./replica_cluster.ts";
import { fail } from "../world/fail.ts";
import { Host, type Machine } from "../world/host.ts";
import { scanLog } from "../world/log_reads.ts";
import { SeededRandom } from "../world/random.ts";
import { needsFork } from "../world/storage_operator.ts";
import type { TwinOptions } from "../world/storage_options.ts";
import { Commands } from "./commands.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { DIRECTORY, type NodeObserver, ReplicaNode } from "./replica_node.ts";
import { createTrueClock, restoreOnto } from "./restore_check.ts";

const ACT_EVERY_MS = 120;
const RESTART_MAX_MS = 300;
/** The longest outage of the original during which a twin tries to take its prefix. */
const TAKEOVER_MAX_MS = 3_000;
/** The ID of the node that joins a twin. */
const JOINER_ID = "joiner";
/** The time after the faults within which the original has placed its hold. */
const HOLD_MAX_MS = 2_500;

/** Runs the simulation, as the functions of the same names in replica_simulation.ts. */
export interface Runner {
  runFor(durationMs: number): Promise<void>;
  runUntilPassed<T>(check: () => T): Promise<T>;
}

/** A copy of a `ReplicaCluster`. */
export class Twin implements NodeObserver {
  readonly #cluster: ReplicaCluster;
  readonly #options: TwinOptions;
  readonly #safetyMs: number;
  readonly #random: SeededRandom;
  readonly #members = new Map<string, { node: ReplicaNode; host: Host }>();
  /** The values that the twin has acknowledged, by offset. */
  readonly #values = new Map<number, string>();
  /** The end of the records that the original had acknowledged when it was copied. */
  #inheritedEnd = 0;
  /** The highest offset before which the twin may have deleted records. */
  #trimmedEnd = 0;
  #valueCount = 0;
  /** The shortest interval between the ownership checks of the twin's leaders. */
  #checkIntervalMinMs: number;

  constructor(
    cluster: ReplicaCluster,
    { seed, safetyMs, options }: {
      seed: number;
      safetyMs: number;
      options: TwinOptions;
    },
  ) {
    this.#cluster = cluster;
    this.#options = options;
    this.#checkIntervalMinMs = cluster.ownerCheckIntervalMs;
    this.#safetyMs = safetyMs;
    this.#random = new SeededRandom(seed ^ 0x7714);
  }

  /** Whether the disks have been copied. */
  get exists(): boolean {
    return this.#members.size > 0;
  }

  /** Schedules the copy, and the twin's start unless it is a rollback. */
  schedule(): void {
    const cluster = this.#cluster;
    const { copyAtFraction, startAfterMs } = this.#options;
    const tryToCopy = (): void => {
      if (!cluster.isSafetyPhase) return;
      this.#copy();
      if (!this.exists) {
        return void cluster.events.after(ACT_EVERY_MS, tryToCopy);
      }
      if (startAfterMs === Infinity) return;
      if (this.#options.kind === "device" && this.#random.chance(0.7)) {
        this.#planTakeover();
      }
      cluster.events.after(startAfterMs, () => {
        this.#start();
        cluster.every(ACT_EVERY_MS, () => this.#act(), this.#random);
      });
    };
    cluster.events.after(copyAtFraction * this.#safetyMs, tryToCopy);
  }

  /** Disconnects the original from the archive, so that the twin can claim the prefix. */
  #planTakeover(): void {
    const { nodes, events, archive: { bucket } } = this.#cluster;
    const ids = [...nodes.keys()];
    const deadlineMs = Math.min(events.nowMs + TAKEOVER_MAX_MS, this.#safetyMs);
    let isClaimed = false;
    const tryToClaim = (): void => {
      const isOver = isClaimed || events.nowMs + ACT_EVERY_MS >= deadlineMs;
      for (const id of ids) {
        bucket.unreachableFrom[isOver ? "delete" : "add"](id);
      }
      if (isOver) return;
      events.after(ACT_EVERY_MS, tryToClaim);
      // Unlike the operator's command, this keeps the holds of the original.
      this.#leader?.replica?.archiveOwnership.poll()?.claim.force().then(
        (isDone) => isClaimed ||= isDone,
        (error) => {
          if (!isProglogError(error)) this.#cluster.reportViolation(error);
        },
      );
    };
    tryToClaim();
  }

  /** Copies all disks, if the cluster has an archive. */
  #copy(): void {
    const { nodes, history, archive } = this.#cluster;
    const all = [...nodes.values()];
    if (!all.some(({ replica }) => replica?.sections.storage.archive)) {
      return;
    }
    this.#cluster.recordEvent(`twin_${this.#options.kind}`, "copied");
    archive.mayHaveTwin = true;
    this.#inheritedEnd = history.acknowledgedEnd;
    this.#trimmedEnd = history.knownEnd + 1_000;
    for (const { id, disk } of all) {
      const copy = disk.clone();
      if (this.#options.kind === "files") copy.filesCreatedMs += 1;
      this.#add(id, copy);
    }
    // A node records its directory once it has learned of the archive.
    const isDetectable = all.every(({ disk }) =>
      disk.paths().includes(`${DIRECTORY}/origin`)
    );
    if (this.#options.kind === "files" && isDetectable) {
      const { replica } = all.find(({ replica }) =>
        replica?.sections.storage.archive
      )!;
      archive.closedToTwin.add(replica!.archiveStatus.prefix);
    }
  }

  /**
   * Starts the twin beside an original that is idle and has no faults, and removes
   * it once it has given up the prefix.
   */
  async runBesideOwner(prefix: string, runner: Runner): Promise<void> {
    const { archive } = this.#cluster;
    const wasClosed = archive.closedToTwin.has(prefix);
    archive.closedToTwin.add(prefix);
    this.#checkIntervalMinMs = HOLD_MAX_MS / 5;
    this.#copy();
    this.#start();
    await runner.runUntilPassed(() =>
      needsFork(this.#leader?.replica) ||
      fail("Twin: it has not noticed the owner")
    );
    for (const { host } of this.#members.values()) host.decommission();
    if (!wasClosed) archive.closedToTwin.delete(prefix);
    this.#cluster.countEvent("twin_beside_owner");
  }

  #add(id: string, disk?: MemoryDisk): ReplicaNode {
    const { events } = this.#cluster;
    const node = new ReplicaNode({
      id,
      initialVoters: [],
      segmentBytesMax: 864,
      checkpointBytes: 4_000,
      syncMaxMs: 2,
      watcher: this,
      fsync: { kind: "always" },
      retention: { bytesMax: undefined, ageMaxMs: undefined },
      hasWideProducerLimits: true,
      mayLoseVoter: false,
      section: new Commands(() => {}).section,
      reserveBytes: 0,
    });
    if (disk !== undefined) node.disk = disk;
    const random = this.#random.fork();
    const host = new Host({
      name: TWIN_PREFIX + id,
      events,
      random,
      clockRate: 1,
      send: (to, bytes) =>
        events.after(1, () => this.#members.get(to)?.host.receive(bytes)),
      boot: (machine) => node.boot(machine),
      powerLoss: () => node.powerLoss(random),
      killed: () => node.killed(),
    });
    this.#members.set(id, { node, host });
    return node;
  }

  #start(): void {
    for (const { host } of this.#members.values()) host.start();
  }

  get #leader(): ReplicaNode | undefined {
    return this.#members.values().map(({ node }) => node).find(({ replica }) =>
      replica?.isLeader
    );
  }

  #requireLeader(): Replica {
    const replica = this.#leader?.replica ?? fail("Twin: there is no leader");
    const { commitIndex, lastIndex } = replica.status();
    return commitIndex === lastIndex
      ? replica
      : fail("Twin: an entry is in flight");
  }

  /** Takes one random action on the twin's leader. */
  #act(): void {
    const { replica, id = "" } = this.#leader ?? {};
    if (replica === undefined || this.#options.role === "idle") return;
    const action = this.#random.below(12);
    if (action === 0) {
      const { host } = this.#members.get(id)!;
      host.kill();
      this.#cluster.events.after(
        this.#random.below(RESTART_MAX_MS),
        () => host.start(),
      );
      return;
    }
    const deletes = action < 3 && this.#options.role === "deletes";
    const acting = deletes
      ? this.#eraseAll(replica)
      : action === 3
      ? this.#grow(replica)
      : this.#append(replica);
    acting.catch((error) => {
      if (!isProglogError(error)) this.#cluster.reportViolation(error);
    });
  }

  /** Adds a node with a new directory, or makes that node the leader. */
  async #grow(replica: Replica): Promise<void> {
    const { members } = replica.status().configuration;
    if (members.some(({ id }) => id === JOINER_ID)) {
      await replica.transferLeadership(JOINER_ID);
      return this.#cluster.countEvent("twin_grown");
    }
    if (!this.#members.has(JOINER_ID)) {
      this.#add(JOINER_ID);
      this.#members.get(JOINER_ID)!.host.start();
    }
    await replica.changeMembership({
      kind: "add_learner",
      member: toMember(JOINER_ID),
    });
  }

  async #append(replica: Replica): Promise<void> {
    const value = `twin-${this.#valueCount++}`;
    const records = encodeRecords([{ value: new TextEncoder().encode(value) }]);
    const { offset } = await replica.propose({ records, count: 1 });
    this.#values.set(offset, value);
  }

  async #eraseAll(replica: Replica): Promise<void> {
    await execute(replica, { kind: "configure", change: { archiveKeepMs: 0 } });
    this.#trimmedEnd = Math.max(this.#trimmedEnd, replica.stableOffset);
    await replica.trim(replica.stableOffset);
    await execute(replica, { kind: "erase" });
  }

  /**
   * Lets a running twin delete whatever it believes it may, once the faults have ended
   * and the original can have noticed it.
   */
  async unleash({ runFor }: Runner): Promise<void> {
    if (!this.exists || this.#options.startAfterMs === Infinity) return;
    await runFor(HOLD_MAX_MS);
    for (const { host } of this.#members.values()) host.kill();
    this.#start();
    await runFor(HOLD_MAX_MS);
  }

  /**
   * Forks the twin if it needs a prefix, checks its records and its backup, and removes
   * it. `timing` selects the twins to which that applies now.
   */
  async finish(timing: "copy" | "rollback", runner: Runner): Promise<void> {
    const isRollback = this.#options.startAfterMs === Infinity;
    if (!this.exists || isRollback !== (timing === "rollback")) return;
    this.#start();
    await runner.runUntilPassed(() => {
      const { lastError, pendingEntries } = this.#requireLeader().archiveStatus;
      if (lastError === undefined && pendingEntries > 0) {
        fail("Twin: its backup is undecided");
      }
    });
    // A hold cannot protect the packs that were deleted before the twin had placed it.
    await runner.runFor(HOLD_MAX_MS);
    if (this.#lacksPacks) this.#cluster.countEvent("twin_too_late");
    else await this.#checkBackup(runner);
    for (const { host } of this.#members.values()) host.decommission();
    this.#members.clear();
  }

  get #lacksPacks(): boolean {
    const { objects } = this.#cluster.archive.bucket;
    return this.#members.values().some(({ node: { replica } }) =>
      !replica?.packStatus.isCurrent ||
      replica.manifest.packs.values().some((pack) =>
        isArchived(pack) && !objects.has(packKey(pack))
      )
    ) && this.#members.values().some(({ node }) => needsFork(node.replica));
  }

  async #checkBackup(runner: Runner): Promise<void> {
    const cluster = this.#cluster;
    const onLeader = async (run: (replica: Replica) => Promise<unknown>) =>
      cluster.runChecks([
        run(await runner.runUntilPassed(() => this.#requireLeader())),
      ]);
    await onLeader(async (replica) => {
      if (!needsFork(replica)) return cluster.countEvent("twin_owns_prefix");
      await replica.archiveOwnership.fork();
      cluster.countEvent("twin_forked");
    });
    await onLeader((replica) =>
      execute(replica, {
        kind: "configure",
        change: { archiveKeepMs: HOUR_MS, eraseWithinMs: 2_000 },
      })
    );
    await runner.runUntilPassed(() => this.#checkBackedUp());
    const times: { toMs: number; end: number }[] = [];
    for (
      const jumpMs of [0, this.#random.pick([2 * DAY_MS, -2 * DAY_MS]), 0, 0]
    ) {
      for (const { host } of this.#members.values()) host.wallOffsetMs = jumpMs;
      await onLeader((replica) => execute(replica, { kind: "erase" }));
      await runner.runFor(800);
      await onLeader((replica) => this.#append(replica));
      if (jumpMs !== 0) cluster.recordEvent("twin_clock_jump", `${jumpMs}`);
      else times.push({ toMs: this.#wallMs, end: this.#end });
      await runner.runFor(5);
      await onLeader((replica) => this.#append(replica));
      await runner.runUntilPassed(() => this.#checkBackedUp());
    }
    const { prefix } =
      (await runner.runUntilPassed(() => this.#checkBackedUp())).archiveStatus;
    await cluster.runChecks([
      this.#checkRecords(this.#leader!, this.#end),
    ]);
    for (const { host } of this.#members.values()) host.decommission();
    this.#members.clear();
    await this.#checkRestore(prefix, this.#random.pick(times), runner);
  }

  #checkBackedUp(): Replica {
    const replica = this.#requireLeader();
    const { pendingEntries, borrowedBytes, lastError } = replica.archiveStatus;
    const isDone = pendingEntries === 0 && borrowedBytes === 0 &&
      replica.packStatus.unmovedBytes === 0;
    return isDone ? replica : fail(
      `Twin: the backup is incomplete (${
        lastError ?? replica.packStatus.lastError
      })`,
    );
  }

  /** Restores the twin to a time, and checks that it ends exactly there. */
  async #checkRestore(
    prefix: string,
    { toMs, end }: { toMs: number; end: number },
    runner: Runner,
  ): Promise<void> {
    const cluster = this.#cluster;
    const node = this.#add("restored");
    const restore = async (): Promise<void> => {
      const common = { prefix, client: TWIN_PREFIX + node.id };
      const target = { kind: "time", toMs, nowMs: this.#wallMs } as const;
      await restoreOnto(cluster, node, { ...common, target }).catch((error) => {
        if (
          !isProglogError(error) ||
          error.details["kind"] !== "restore_ambiguous"
        ) throw error;
        // A clock that was behind after the target time leaves a doubt.
        const index = Number(/entry (\d+)/.exec(error.message)![1]);
        cluster.countEvent("twin_restore_ambiguous");
        return restoreOnto(cluster, node, {
          ...common,
          target: { kind: "entry", index },
        });
      });
    };
    await cluster.runChecks([restore()]);
    this.#start();
    await runner.runUntilPassed(() => this.#requireLeader());
    await cluster.runChecks([this.#checkRecords(node, end)]);
    cluster.countEvent("twin_restored");
  }

  /** Checks that a node has exactly the twin's records before an offset. */
  async #checkRecords(
    { id, disk, replica }: ReplicaNode,
    end: number,
  ): Promise<void> {
    const name = TWIN_PREFIX + id;
    const { lowestOffset, stableOffset } = replica!;
    if (stableOffset !== end) {
      fail(`Twin: ${name} ends at offset ${stableOffset}, not ${end}`);
    }
    if (lowestOffset > this.#trimmedEnd) {
      fail(`Twin: ${name} starts at offset ${lowestOffset}`);
    }
    let count = 0;
    await scanLog(
      { disk, log: replica! },
      {
        onRecord: (record) => {
          count += 1;
          if (record.offset < this.#inheritedEnd) {
            this.#cluster.history.recordRead(record, name);
          }
          const expected = this.#values.get(record.offset) ?? record.value;
          if (record.value !== expected) {
            fail(`Twin: ${name} has ${record.value} in place of ${expected}`);
          }
        },
      },
    );
    if (count !== end - lowestOffset) fail(`Twin: ${name} lacks records`);
  }

  /** The offset after the last record that the twin has acknowledged. */
  get #end(): number {
    return Math.max(...this.#values.keys()) + 1;
  }

  get #wallMs(): number {
    return createTrueClock(this.#cluster).wallMs();
  }

  /** A leader that the original cannot have noticed yet waits longer before it deletes. */
  get ownerCheckIntervalMs(): number {
    const remainingMs = this.#safetyMs + HOLD_MAX_MS -
      this.#cluster.events.nowMs;
    return Math.max(this.#checkIntervalMinMs, remainingMs / 3);
  }

  getPackOptions(machine: Machine, node: ReplicaNode) {
    return this.#cluster.getPackOptions(machine, node);
  }

  onFailure({ id }: ReplicaNode, cause: unknown): void {
    this.addTrace(`${id} FAILED ${cause}`);
    this.#cluster.reportViolation(cause);
  }

  addTrace(text: string): void {
    this.#cluster.addTrace(TWIN_PREFIX + text);
  }

  // The checkers of the original cluster do not apply to the twin.
  event(): void {}
  onSend(): void {}
  onCorruptRead(): void {}
  onPackDamage(): void {}
  onEntriesSaved(): void {}
  countEvent(): void {}
}

async function execute(
  replica: Replica,
  command: StorageCommand,
): Promise<void> {
  const result = await replica.execute(encodeStorageCommand(command));
  if (!result.ok) fail(`Twin: ${command.kind} failed: ${result.message}`);
}
