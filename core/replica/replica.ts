/**
 * One log's Raft group on one node: the log engine, Raft, the replicated state
 * and the loops around them, opened and stopped together. What the rpc handlers
 * serve. A single node is a group of one.
 */
import type { Accepted, Proposal } from "../cluster/proposal.ts";
import type { Command, CommandResult } from "../cluster/replicated_state.ts";
import type { ReplicaStatus } from "../cluster/replica_status.ts";
import type { Sections } from "../cluster/sections.ts";
import { isProglogError, type ProglogError } from "../errors.ts";
import { DEFAULT_LOG_ID, type LogId, type Offset } from "../ids.ts";
import { DEFAULT_LOG } from "../names.ts";
import type { RecordsRequest } from "../log/record_run.ts";
import type { RecoveryReport } from "../log/recovery.ts";
import type { ConfigurationChange, NodeId } from "../raft/configuration.ts";
import type { Message, StorageReport } from "../raft/messages.ts";
import type { EntryMessage } from "./repair/entry_messages.ts";
import { failed, notLeader, stopping } from "./errors.ts";
import { bootstrap } from "./bootstrap.ts";
import { FeatureGate } from "./feature_gate.ts";
import { Fence, type FenceReason } from "./fence.ts";
import { TransferBeforeStop } from "./transfer_before_stop.ts";
import { createRaft } from "./loop/create_raft.ts";
import { ReplicaLoop } from "./loop/replica_loop.ts";
import { NodeMemory } from "./node_memory.ts";
import { OpenRequests } from "./open_requests.ts";
import { type NewestRecords, ReplicaReader } from "./reader.ts";
import { Repair } from "./repair/repair.ts";
import { Retention } from "./retention.ts";
import { Checkpoints } from "./stored/checkpoints.ts";
import { ReplicaLog } from "./replica_log.ts";
import {
  type RaftCall,
  ReadyWorker,
  type ReplicaRaft,
} from "./loop/ready_worker.ts";
import { closeFiles, recover, type Recovered } from "./stored/recover.ts";
import { Settling } from "./settling.ts";
import { describe, factsOf } from "./describe.ts";
import type {
  BootstrapMember,
  BootstrapResult,
  ChangeOutcome,
  FreshRead,
  Leadership,
  ReplicaOptions,
  TransferBeforeStopOutcome,
  TransferOutcome,
} from "./types.ts";
import type { Scheduler } from "../env.ts";
import { SnapshotInstaller } from "./loop/snapshot_installer.ts";
import { DiskSpace } from "./disk_space.ts";
import { LeaderPreference } from "./leader_preference.ts";
import { MissingRecords } from "./missing_records.ts";
import { SegmentReclaimer } from "./segment_reclaimer.ts";
import { StorageReports } from "./storage_reports.ts";
import type { OpenEntries } from "./stored/open_entries.ts";

export class Replica {
  readonly nodeId: NodeId;
  readonly recovery: RecoveryReport;
  /** Resolves when all damage was tried to be repaired from other nodes. */
  readonly repaired = () => this.#repair.run();
  /** Raises and pins the feature level, at the leader. */
  readonly featureGate: FeatureGate;
  readonly #options: ReplicaOptions;
  readonly #recovered: Recovered;
  readonly #fence = new Fence();
  readonly leadership: Readonly<Leadership>;
  readonly #requests: OpenRequests;
  readonly #space: DiskSpace;
  readonly #missing: MissingRecords;
  readonly #reports: StorageReports;
  readonly #preference: LeaderPreference;
  readonly #reclaimer: SegmentReclaimer;
  readonly #installer: SnapshotInstaller;
  readonly #worker: ReadyWorker;
  readonly #loop: ReplicaLoop;
  readonly #reader: ReplicaReader;
  readonly #repair: Repair;
  readonly #retention: Retention;
  readonly #checkpoints: Checkpoints;
  readonly #transferBeforeStop: TransferBeforeStop;
  readonly #settling: Settling;
  /** Whether the last call of `#storageChanged` found no space for client records. */
  #wasFull = false;
  /** Whether it found that, or missing records. */
  #wasImpaired = false;
  /** What broke while it stopped. */
  #lastCause: Error | undefined;
  #stopping: Promise<void> | undefined;

  /**
   * Opens or creates the replica in its directory. The only voter of a group leads when
   * this resolves. Throws `corrupt`,
   * `locked`, `invalid_argument`, `disk_full`, `disk_failed`.
   */
  static async open(options: ReplicaOptions): Promise<Replica> {
    const replica = new Replica(options, await recover(options));
    try {
      await replica.#whenSettled();
      return replica;
    } catch (error) {
      await replica.stop().catch(() => undefined);
      throw error;
    }
  }

  private constructor(given: ReplicaOptions, recovered: Recovered) {
    const onFailure = (cause: unknown) => this.#fail(asError(cause));
    const options = {
      ...given,
      network: this.#fence.around(given.network),
      scheduler: guarded(given.scheduler, onFailure),
      memory: given.memory ?? new NodeMemory(),
    };
    const leadership: Leadership = {
      role: "follower",
      leaderId: undefined,
      term: recovered.hardState.term,
    };
    this.leadership = leadership;
    const loop = new ReplicaLoop({ options, leadership, onFailure });
    this.#loop = loop;
    const onChange = () => this.#storageChanged();
    const shared = { ...recovered, options, loop, onChange, onFailure };
    const space = this.#space = new DiskSpace(shared);
    const installer = new SnapshotInstaller({ ...options, ...shared, space });
    this.#installer = installer;
    const missing = new MissingRecords({ ...shared, installer });
    this.#missing = missing;
    const reports = new StorageReports({ ...shared, space, missing });
    this.#reports = reports;
    this.#preference = new LeaderPreference({ options, reports });
    const storage = { space, installer, missing, reports };
    const parts = { ...shared, ...storage, recovered, leadership };
    const fence = this.#fence;
    this.nodeId = recovered.nodeId;
    this.recovery = recovered.report;
    this.#options = options;
    this.#recovered = recovered;
    const requests = new OpenRequests({ ...parts, fence });
    this.#requests = requests;
    const reader = this.#reader = new ReplicaReader({ ...options, ...parts });
    const repair = this.#repair = new Repair(parts);
    const checkpoints = new Checkpoints({ ...parts, repair });
    this.#checkpoints = checkpoints;
    const work = {
      ...parts,
      repair,
      checkpoints,
      proposals: requests.proposals,
    };
    this.featureGate = new FeatureGate({ ...work, fence });
    const reclaimer = this.#reclaimer = new SegmentReclaimer(work);
    const retention = new Retention({ ...work, reader, reclaimer });
    this.#retention = retention;
    const worker = new ReadyWorker({ ...parts, requests, reader, retention });
    this.#worker = worker;
    this.#transferBeforeStop = new TransferBeforeStop({ ...options, loop });
    const isOver = () => this.#fence.failure !== undefined;
    this.#settling = new Settling({ ...work, isOver });
    const raft = createRaft(options, recovered, {
      abstention: repair.abstention,
    });
    const { openEntries } = recovered;
    loop.begin({
      raft,
      worker,
      requests,
      reader,
      reclaimer,
      checkpoints,
      openEntries,
    });
    space.check();
    missing.check();
    retention.start();
    checkpoints.look();
    repair.start();
  }

  get lowestOffset(): Offset {
    return this.#reader.lowestOffset(DEFAULT_LOG_ID);
  }

  /** The offset after the last committed record. */
  get nextOffset(): Offset {
    return this.#reader.nextOffset(DEFAULT_LOG_ID);
  }

  /** One of its logs, there or not. */
  log(logId: LogId): ReplicaLog {
    return new ReplicaLog(this, this.#reader, logId);
  }

  /** Undefined where there is none; the replica itself is the default log. */
  readonly logNamed = (name: string): Replica | ReplicaLog | undefined => {
    if (name === DEFAULT_LOG) return this;
    const id = this.sections.logs.findId(name);
    return id === undefined ? undefined : this.log(id);
  };

  /** For `status`. */
  get facts() {
    return factsOf(
      {
        reader: this.#reader,
        worker: this.#worker,
        repair: this.#repair,
        missing: this.#missing,
        ...this.#requests,
      },
      this.#recovered,
      this.#fence.failure ?? this.#fence.refusal ?? this.#reports.fullError ??
        this.#options.keptRoom?.refusal,
    );
  }

  get isLeader(): boolean {
    return this.leadership.role === "leader";
  }

  status(): ReplicaStatus {
    const parts = {
      loop: this.#loop,
      worker: this.#worker,
      missing: this.#missing,
    };
    return describe(parts, this.#recovered, this.#options.clock);
  }

  /**
   * Appends records; resolves when they are committed. Rejects with
   * `unavailable` where nobody knows what became of them; after any other code
   * (`not_leader` with `details.leader`, `overloaded`, `too_large`,
   * `out_of_order`, `already_exists`, `disk_full`) they are not and will not be
   * appended by this call. A repeat under the same producer and sequence is safe.
   */
  propose(
    proposal: Proposal,
    logId: LogId = DEFAULT_LOG_ID,
  ): Promise<Accepted> {
    return this.#requests.proposals.propose(proposal, logId);
  }

  /**
   * Has a section of the replicated state execute a command; resolves to its
   * result when the entry is applied here. Rejects as `propose`, and with
   * `invalid_argument` for a section that is not known, or that needs a feature
   * level to which the cluster cannot rise. No repetition is
   * recognized: a section that needs that has it in its commands.
   */
  execute(command: Command): Promise<CommandResult> {
    return this.featureGate.execute(command);
  }

  /** As of what is applied here; only to read. */
  get sections(): Sections {
    return this.#recovered.sections;
  }

  /** As `ReplicaReader.read`, for the default log. */
  read(request: RecordsRequest) {
    return this.#reader.read(DEFAULT_LOG_ID, request);
  }

  offsetAtTime(timeMs: number): Offset {
    return this.#reader.offsetAtTime(DEFAULT_LOG_ID, timeMs);
  }

  newest(bytes: number): Promise<NewestRecords> {
    return this.#reader.newest(DEFAULT_LOG_ID, bytes);
  }

  /**
   * Resolves as soon as `from` can be read, or when `signal` aborts; rejects with
   * `unavailable` when the replica ends.
   */
  whenReadable(from: Offset, signal: AbortSignal): Promise<void> {
    return this.#reader.whenReadable(DEFAULT_LOG_ID, from, signal);
  }

  /**
   * Resolves when reads here see all that was acknowledged before the call.
   * A majority is asked, through the leader; "leader" rejects with `not_leader`
   * where that is another node. Rejects with `unavailable` when nobody answers for
   * 5 s, `cancelled` when `signal` aborts.
   */
  readBarrier(freshness: FreshRead, signal?: AbortSignal): Promise<void> {
    const refusal = this.#fence.failure ?? this.#fence.refusal;
    if (refusal !== undefined) return Promise.reject(refusal);
    // Nobody else could have acknowledged anything: what is committed is all.
    if (this.#settling.isBlockedAlone) return Promise.resolve();
    if (freshness === "leader" && !this.isLeader) {
      return Promise.reject(notLeader(this.leadership.leaderId, "read"));
    }
    return this.#requests.barriers.wait(signal, freshness);
  }

  /** Messages of another replica, authenticated as from `message.from`. */
  receive(message: Message): void {
    if (this.#fence.reason !== undefined) return;
    this.#loop.receive(message);
    if (message.kind === "heartbeat" || message.kind === "heartbeat_response") {
      this.#reports.receive(message);
      this.#storageChanged();
    }
  }

  /** Reacts to a change of this node's storage, or to a report of another's. */
  #storageChanged(): void {
    const { fullError } = this.#reports;
    const isFull = fullError !== undefined;
    const isImpaired = isFull || this.#reports.own.hasMissingRecords;
    const hasBecomeFull = isFull && !this.#wasFull;
    this.#wasFull = isFull;
    this.#reclaimer.pollIfUrgent();
    if (!isImpaired && !this.#wasImpaired) return;
    this.#wasImpaired = isImpaired;
    this.#loop.call((raft, nowMs) => {
      // Records that are already queued would use the reserve up.
      if (hasBecomeFull) this.#requests.proposals.refuseAll(fullError);
      if (this.#space.canWriteEntries) raft.writeRecovered(nowMs);
      this.#preference.apply(raft, nowMs);
    }).catch(() => undefined);
  }

  receiveBeside(message: EntryMessage): void {
    if (this.#fence.failure === undefined) this.#repair.receive(message);
  }

  /** The link to a peer broke; "ended": and its address refuses connections. */
  lost(id: NodeId, how: "unreachable" | "ended"): void {
    this.#call((raft, nowMs) => raft[how](id, nowMs)).catch(() => undefined);
  }

  /**
   * Founds a group of these members, all of which must call it alike. A single
   * founder leads when this resolves, unless it has others beside it by then.
   * Rejects with `unavailable` when the replica ends before.
   */
  async bootstrap(
    founders: readonly BootstrapMember[],
  ): Promise<BootstrapResult> {
    if (this.#fence.failure !== undefined) throw this.#fence.failure;
    const parts = { recovered: this.#recovered, loop: this.#loop, founders };
    const result = await bootstrap(this.#options, parts);
    await this.#whenSettled();
    return result;
  }

  /**
   * Resolves when the change is committed, refused, or its outcome is open. A new
   * member gets a vote by itself when it has caught up.
   */
  changeMembership(change: ConfigurationChange): Promise<ChangeOutcome> {
    const { openEntries } = this.#recovered;
    const propose = () => this.#call(proposeChange({ openEntries, change }));
    return change.kind === "add_learner"
      ? this.featureGate.admit(change.member.id, propose)
      : propose();
  }

  /** At the leader: the followers that lack live records or space, unlike this node. */
  worseFollowers(): ReadonlyMap<NodeId, StorageReport> {
    return this.#preference.worseFollowers();
  }

  /** Resolves when it has begun; `status` or the events tell how it ended. */
  transferLeadership(to: NodeId): Promise<TransferOutcome> {
    return this.#call((raft, nowMs) => raft.transferLeadership(to, nowMs));
  }

  /** Before a stop: leads no more; another voter does, none of those to `avoid`. */
  async transferBeforeStop(
    avoid: ReadonlySet<NodeId> = new Set(),
  ): Promise<TransferBeforeStopOutcome> {
    await this.#call((raft, nowMs) => raft.retire(nowMs));
    const worse = this.worseFollowers().keys();
    return await this.#transferBeforeStop.run(new Set([...avoid, ...worse]));
  }

  /** It did not stop after `transferBeforeStop`. */
  leadAgain(): Promise<void> {
    return this.#call((raft, nowMs) => raft.unretire(nowMs));
  }

  /** Why everything is refused by a fence; undefined while there is none. */
  get fenced(): ProglogError | undefined {
    return this.#fence.refusal;
  }

  /**
   * Nothing is acknowledged, read afresh, said to others or heard from them until
   * it is undefined again; what has no answer yet gets `unavailable`, unknown.
   */
  fence(reason: FenceReason | undefined): void {
    this.#fence.set(reason, this.#requests);
  }

  /** In a turn; refused once the replica has failed, stops, or is fenced. */
  #call<T>(call: RaftCall<T>): Promise<T> {
    const refusal = this.#fence.failure ?? this.#fence.refusal;
    if (refusal !== undefined) return Promise.reject(refusal);
    return this.#loop.call(call);
  }

  /**
   * Commits that the log starts at `before`, and resolves to the bytes that this
   * freed on this node. Rejects like `execute`, and with `offset_out_of_range`
   * beyond the end of the log.
   */
  trim(before: Offset, logId: LogId = DEFAULT_LOG_ID): Promise<number> {
    if (this.#fence.failure !== undefined) {
      return Promise.reject(this.#fence.failure);
    }
    return this.#retention.trim(logId, before);
  }

  /** Frees the space of a trim that another node has committed, and resolves to the bytes. */
  async reclaim(): Promise<number> {
    if (this.#fence.failure !== undefined) throw this.#fence.failure;
    // A full follower may be unable to catch up, and frees what it knows to be dead.
    if (this.#space.fullError === undefined) {
      await this.#requests.barriers.wait().catch(ignoreUnavailable);
    }
    return await this.#reclaimer.reclaimAfterTrim();
  }

  /**
   * Takes no more work, settles the proposals it has for a second, refuses all
   * that still waits with `unavailable`, and ends. Nothing hangs after it, and
   * whatever comes then is refused.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const hasFailed = this.#fence.failure !== undefined;
    this.#fence.failure ??= stopping();
    this.#installer.stop();
    await this.#repair.stop();
    if (!hasFailed) await this.#requests.drain(this.#loop.watchers);
    this.#retention.stop();
    await this.#reclaimer.stop();
    this.#loop.stop();
    this.#refuseAll(this.#fence.failure, "the agent stops");
    await this.#loop.idle();
    await this.#worker.sync.stop();
    this.#space.stop();
    this.#missing.stop();
    await closeFiles(this.#recovered, this.#checkpoints, { hasFailed });
    if (this.#lastCause !== undefined) throw this.#lastCause;
  }

  /** `reason` for what was not begun, `why` for what is in the log. */
  #refuseAll(reason: ProglogError, why: string): void {
    this.#requests.end(reason, why);
    this.#reader.end(reason);
    this.#settling.look();
  }

  async #whenSettled(): Promise<void> {
    await this.#settling.wait();
    if (this.#fence.failure !== undefined) throw this.#fence.failure;
  }

  #fail(cause: Error): void {
    if (this.#fence.failure !== undefined) {
      return this.#failWhileStopping(cause);
    }
    this.#fence.failure = failed(cause);
    this.#loop.stop();
    this.#refuseAll(
      this.#fence.failure,
      `the log has failed: ${cause.message}`,
    );
    this.#options.watcher.failed(cause);
  }

  /** A reset that gave up says only that we stop. */
  #failWhileStopping(cause: Error): void {
    if (isProglogError(cause, "unavailable")) return;
    this.#lastCause ??= cause;
    this.#requests.endDrain();
  }
}

/** A bug in a timer ends the replica as one in a turn does, with its cause. */
function guarded(
  scheduler: Scheduler,
  onFailure: (cause: unknown) => void,
): Scheduler {
  return {
    after: (delayMs, callback) =>
      scheduler.after(delayMs, () => {
        try {
          callback();
        } catch (error) {
          onFailure(error);
        }
      }),
  };
}

/** Ignores that the replica is stopping or has no leader. */
function ignoreUnavailable(error: unknown): void {
  if (!isProglogError(error, "unavailable")) throw error;
}

function asError(cause: unknown): Error {
  return cause instanceof Error ? cause : new Error(String(cause));
}

/**
 * One change of the members, from its proposal to what became of it.
 *
 * Resolves when the change is committed, refused, or its outcome is open.
 */
function proposeChange(given: {
  readonly openEntries: OpenEntries;
  readonly change: ConfigurationChange;
}): RaftCall<ChangeOutcome> {
  return (raft, nowMs) => propose(raft, { ...given, nowMs });
}

function propose(
  raft: ReplicaRaft,
  { openEntries, change, nowMs }: Parameters<typeof proposeChange>[0] & {
    readonly nowMs: number;
  },
): ChangeOutcome | Promise<ChangeOutcome> {
  const result = raft.proposeConfigurationChange(change, nowMs);
  if (!result.ok) return result;
  const { index } = result;
  const { term } = raft.status;
  return new Promise((resolve) =>
    openEntries.wait({
      index,
      term,
      committed: () => resolve({ ok: true }),
      failed: ({ outcome }) =>
        resolve({
          ok: false,
          reason: outcome === "unknown" ? "unknown" : "lost",
        }),
    })
  );
}
