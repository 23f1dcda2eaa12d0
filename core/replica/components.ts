/**
 * Builds the components of a replica, in layers. Each constructor call names all
 * that its component depends on, and a layer depends only on earlier ones.
 */
import { ArchiveManager } from "./archive/archive_manager.ts";
import { Ownership } from "./archive/ownership.ts";
import { scheduleDiskProbe } from "./loop/disk_probe.ts";
import { DiskSpace } from "./disk_space.ts";
import { ExpiryClock } from "./retention/expiry_clock.ts";
import type { Fence } from "./health/fence.ts";
import { createKeyIndex, KeyIndexer } from "./reads/keys/key_indexer.ts";
import { LeaderPreference } from "./loop/leader_preference.ts";
import { ReadyWorker } from "./loop/ready_worker.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import { SnapshotInstaller } from "./stored/snapshot_installer.ts";
import { LossReport } from "./loss_report.ts";
import { MissingRecords } from "./health/missing_records.ts";
import type { NodeMemory } from "./node_memory.ts";
import { NewestManifest } from "./pack_store/newest_manifest.ts";
import { PackManager } from "./packs/pack_manager.ts";
import { PackStorage } from "./pack_store/pack_storage.ts";
import { PendingRequests } from "./pending_requests.ts";
import { ReplicaReader } from "./reads/reader.ts";
import { Repair } from "./repair/repair.ts";
import { getRetentionIntervalMs, Retention } from "./retention/retention.ts";
import { SegmentReclaimer } from "./retention/segment_reclaimer.ts";
import { SoleVoterReadiness } from "./sole_voter_readiness.ts";
import { StorageReports } from "./health/storage_reports.ts";
import { Checkpoints } from "./stored/checkpoints.ts";
import type { Recovered } from "./stored/recover.ts";
import { RestoreCommands } from "./proposals/restore_commands.ts";
import { TaskCommands } from "./proposals/task_commands.ts";
import { Passes } from "./tasks/passes.ts";
import { TaskScheduler } from "./tasks/scheduler.ts";
import { TransferBeforeStop } from "./transfer_before_stop.ts";
import { LevelPin } from "./upgrade/level_pin.ts";
import { LevelUpgrade } from "./upgrade/level_upgrade.ts";
import type { Leadership, ReadConsistency, ReplicaOptions } from "./types.ts";

/** The objects and callbacks from which the components are built. */
export interface Foundation {
  readonly options: ReplicaOptions & { readonly memory: NodeMemory };
  readonly recovered: Recovered;
  readonly leadership: Leadership;
  readonly fence: Fence;
  readonly loop: ReplicaLoop;
  /** Waits like `Replica.readBarrier`. */
  readonly readBarrier: (
    freshness: ReadConsistency,
    signal: AbortSignal,
  ) => Promise<void>;
  /** Called when the health of this node's storage may have changed. */
  readonly onChange: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/** The components that track the state of this node's storage. */
interface StorageLayer {
  readonly tasks: TaskScheduler;
  readonly passes: Passes;
  readonly space: DiskSpace;
  readonly installer: SnapshotInstaller;
  readonly missing: MissingRecords;
  readonly newestManifest: NewestManifest;
  readonly storage: PackStorage;
  readonly reports: StorageReports;
}

/** Adds the components that serve reads, appends and commands. */
interface RequestLayer extends StorageLayer {
  readonly requests: PendingRequests;
  readonly reader: ReplicaReader;
  readonly keyIndexer: KeyIndexer;
  readonly upgrade: LevelUpgrade;
  readonly levelPin: LevelPin;
  readonly restoreCommands: RestoreCommands;
  readonly commands: TaskCommands;
  readonly expiryClock: ExpiryClock;
}

/** Adds the background work on the log. */
interface LogTaskLayer extends RequestLayer {
  readonly repair: Repair;
  readonly checkpoints: Checkpoints;
  readonly reclaimer: SegmentReclaimer;
  readonly retention: Retention;
}

/** Adds the background work on packs and on the archive. */
interface PackTaskLayer extends LogTaskLayer {
  readonly ownership: Ownership;
  readonly leaderPreference: LeaderPreference;
  readonly packs: PackManager;
  readonly archive: ArchiveManager;
}

/** All components of a replica. The last layer adds those that act on Raft. */
export interface Components extends PackTaskLayer {
  readonly worker: ReadyWorker;
  readonly transferBeforeStop: TransferBeforeStop;
  readonly readiness: SoleVoterReadiness;
  readonly lossReport: LossReport;
}

/** Creates the components. The caller must start the loop before it yields. */
export function createComponents(foundation: Foundation): Components {
  const storage = createStorageLayer(foundation);
  const requests = addRequestLayer(foundation, storage);
  const logTasks = addLogTaskLayer(foundation, requests);
  return addRaftLayer(foundation, addPackTaskLayer(foundation, logTasks));
}

function createStorageLayer(
  { options, recovered, loop, onChange, onFailure }: Foundation,
): StorageLayer {
  const { log, view, sections, pendingEntries, snapshots, manifests } =
    recovered;
  const tasks = new TaskScheduler({
    options,
    // Each retention check wakes the tasks that free space, so they need their
    // own timers only while a check is slow.
    intervalMs: 2 * getRetentionIntervalMs(options),
    onFailure,
  });
  const space = new DiskSpace({ options, log, onChange });
  const { decoder } = recovered;
  decoder.onDecoded = (message) => loop.receive(message);
  decoder.onFailure = onFailure;
  const installer = new SnapshotInstaller({
    decoder,
    log,
    view,
    pendingEntries,
    snapshots,
    manifests,
    space,
  });
  const missing = new MissingRecords({
    options,
    log,
    view,
    sections,
    manifests,
    installer,
    tasks,
    onChange,
  });
  const newestManifest = new NewestManifest({
    options,
    sections,
    manifests,
    loop,
  });
  const storage = new PackStorage({
    options,
    sections,
    manifests,
    newestManifest,
    space,
  });
  const reports = new StorageReports({
    options,
    log,
    view,
    manifests,
    loop,
    space,
    missing,
    newestManifest,
    storage,
  });
  const passes = new Passes(options, tasks);
  return {
    tasks,
    passes,
    space,
    installer,
    missing,
    newestManifest,
    storage,
    reports,
  };
}

function addRequestLayer(
  { options, recovered, leadership, fence, loop }: Foundation,
  lower: StorageLayer,
): RequestLayer {
  const { log, sections, pendingEntries, manifests } = recovered;
  const { space, installer, missing, newestManifest, storage, reports } = lower;
  const upgrade: LevelUpgrade = new LevelUpgrade({
    options,
    sections,
    loop,
    execute: (command) => proposals.execute(command),
  });
  const requests = new PendingRequests({
    options,
    upgrade,
    sections,
    pendingEntries,
    leadership,
    fence,
    loop,
    space,
    reports,
  });
  const { proposals } = requests;
  const unpackedKeys = createKeyIndex({
    options,
    log,
    sections,
    pendingEntries,
    manifests,
  });
  const restoreCommands = new RestoreCommands({
    options,
    sections,
    pendingEntries,
    leadership,
    fence,
    loop,
    proposals,
  });
  const commands = new TaskCommands({
    options,
    pendingEntries,
    leadership,
    proposals,
  });
  const expiryClock = new ExpiryClock({
    options,
    sections,
    loop,
    tasks: lower.tasks,
    reports,
    space,
    commands,
  });
  const reader = new ReplicaReader({
    clock: options.clock,
    expiryClock,
    scheduler: options.scheduler,
    timeSlicer: options.timeSlicer,
    log,
    sections,
    manifests,
    loop,
    installer,
    missing,
    newestManifest,
    storage,
    unpackedKeys,
  });
  const keyIndexer = new KeyIndexer({
    options,
    sections,
    pendingEntries,
    tasks: lower.tasks,
    reader,
    unpackedKeys,
  });
  return {
    ...lower,
    requests,
    reader,
    keyIndexer,
    upgrade,
    levelPin: new LevelPin({ options, sections, proposals, loop }),
    restoreCommands,
    commands,
    expiryClock,
  };
}

function addLogTaskLayer(
  { options, recovered, loop, onFailure }: Foundation,
  lower: RequestLayer,
): LogTaskLayer {
  const { log, view, sections, pendingEntries, snapshots, manifests } =
    recovered;
  const { tasks, space, installer, missing, reports } = lower;
  const repair = new Repair({
    options,
    passes: lower.passes,
    recovered,
    loop,
    tasks,
    installer,
    missing,
    onFailure,
  });
  const checkpoints = new Checkpoints({
    options,
    log,
    sections: recovered.sections,
    pendingEntries,
    stateFile: recovered.stateFile,
    capture: recovered.capture,
    slicer: recovered.slicer,
    replayedFrom: recovered.replayedFrom,
    tasks,
    repair,
    onFailure,
  });
  const reclaimer = new SegmentReclaimer({
    options,
    log,
    view,
    sections,
    pendingEntries,
    snapshots,
    manifests,
    loop,
    tasks,
    space,
    installer,
    missing,
    reports,
    repair,
    checkpoints,
    onFailure,
  });
  const retention = new Retention({
    options,
    log,
    sections,
    pendingEntries,
    manifests,
    loop,
    tasks,
    missing,
    proposals: lower.requests.proposals,
    commands: lower.commands,
    reader: lower.reader,
    expiryClock: lower.expiryClock,
    reclaimer,
  });
  return { ...lower, repair, checkpoints, reclaimer, retention };
}

function addPackTaskLayer(
  foundation: Foundation,
  lower: LogTaskLayer,
): PackTaskLayer {
  const { options, leadership, loop, readBarrier, onChange, onFailure } =
    foundation;
  const { log, sections, pendingEntries, snapshots, manifests } =
    foundation.recovered;
  const { tasks, missing, storage, reports, expiryClock, reclaimer } = lower;
  const ownership = new Ownership({
    options,
    log,
    sections,
    pendingEntries,
    loop,
    storage,
    reports,
    proposals: lower.requests.proposals,
    commands: lower.commands,
    manifests,
    catchUp: (signal) => readBarrier("linearizable", signal),
    onRepaired: (): void => packs.retryNow(),
    onFailure,
  });
  const leaderPreference = new LeaderPreference({ options, reports });
  const packs = new PackManager({
    options,
    passes: lower.passes,
    leaderPreference,
    log,
    sections,
    pendingEntries,
    manifests,
    leadership,
    loop,
    tasks,
    space: lower.space,
    installer: lower.installer,
    missing,
    newestManifest: lower.newestManifest,
    storage,
    reports,
    reader: lower.reader,
    commands: lower.commands,
    repair: lower.repair,
    checkpoints: lower.checkpoints,
    expiryClock,
    reclaimer,
    throttle: lower.requests.proposals.throttle,
    archive: ownership,
    onChange,
    onFailure,
  });
  const archive = new ArchiveManager({
    options,
    passes: lower.passes,
    log,
    sections,
    pendingEntries,
    snapshots,
    manifests,
    loop,
    tasks,
    missing,
    storage,
    reports,
    expiryClock,
    reclaimer,
    ownership,
    packs,
    confirmLeadership: (signal) => readBarrier("leader", signal),
  });
  return { ...lower, ownership, leaderPreference, packs, archive };
}

function addRaftLayer(
  { options, recovered, leadership, fence, loop, onFailure }: Foundation,
  lower: PackTaskLayer,
): Components {
  const { space, installer, missing, reports, requests, reader } = lower;
  const worker = new ReadyWorker({
    options,
    recovered,
    leadership,
    loop,
    space,
    installer,
    missing,
    reports,
    requests,
    reader,
    retention: lower.retention,
    keyIndexer: lower.keyIndexer,
    onFailure,
  });
  const { syncer } = worker;
  scheduleDiskProbe({ options, recovered, loop, syncer, tasks: lower.tasks });
  const transferBeforeStop = new TransferBeforeStop({
    clock: options.clock,
    scheduler: options.scheduler,
    raft: options.raft ?? {},
    loop,
  });
  const readiness = new SoleVoterReadiness({
    log: recovered.log,
    pendingEntries: recovered.pendingEntries,
    loop,
    space,
    repair: lower.repair,
    upgrade: lower.upgrade,
    isClosed: () => fence.failure !== undefined,
  });
  const lossReport = new LossReport({
    options,
    sections: recovered.sections,
    loop,
    proposals: requests.proposals,
  });
  return { ...lower, worker, transferBeforeStop, readiness, lossReport };
}
