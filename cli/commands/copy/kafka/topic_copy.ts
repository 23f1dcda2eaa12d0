/**
 * Manages one target topic of a copy from Kafka. Its phase only advances:
 *
 *   mirroring   The target follows the source: its records, settings and start offsets.
 *   switched    A verdict has let the producers switch. The copy only adds, unless the
 *               operator includes settings or deletions.
 *   moved       Producers have written to the target. Nothing but new records follows.
 *
 * 1. A log gets its labels before it gets a record, so an unlabeled log is adopted only if
 *    it is empty. The phase "switched" is stored before its verdict is printed.
 * 2. Retention is paused before records or settings are copied. retention.ts decides
 *    whether the pause can end.
 * 3. The copy never deletes a record that a reader on the target has yet to read. Without
 *    consent, it does not make such a reader skip offsets either, and a copied group that
 *    has yet to start on the target keeps its records too.
 * 4. Without consent, a target that would compact sooner than the source gets no record
 *    and, until it has moved, no verdict. A pause stops compaction only for the readers
 *    that exist.
 * 5. It adds nothing to the changelog of a Streams application that runs on the target.
 * 6. The phase is read again before a deletion or a setting is copied. A change that the
 *    source makes after another run's verdict therefore needs consent too.
 */
import { assert } from "../../../../core/assert.ts";
import * as pauses from "../../../../core/cluster/logs/retention_pause.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import type { LogInfo, ProglogClient } from "../../../../net/client/mod.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { formatNames } from "../../../text/names.ts";
import { growTarget } from "../topic_target.ts";
import { findRunningOwner } from "./early_consumers.ts";
import { formatGap, formatGrowingGaps, TopicGaps } from "./gaps.ts";
import { formatLabels, readLabels } from "./labels.ts";
import { findOwnRecords, type OwnRecords } from "./own_records.ts";
import { describeLeader, PartitionCopy } from "./partition_copy.ts";
import {
  listForeignPositions,
  listPositions,
  type Position,
} from "./positions.ts";
import { canResumeRetention, listLateReaders } from "./retention.ts";
import type { StateOwners } from "./state_owners.ts";
import { formatRunningOwner } from "./streams_messages.ts";
import {
  ALL_GRANTS,
  type Applications,
  BOTH_WRITTEN,
  COMPACTS_SOONER,
  type Deletions,
  formatConflictRemedy,
  formatDeletions,
  formatGapRemedy,
  listKeptSettings,
  listNotices,
} from "./topic_messages.ts";
import { type SourceOffsetReader, TopicReaders } from "./topic_readers.ts";
import {
  compactsSooner,
  getTombstoneMs,
  keepsLess,
  listChanges,
  retainsLess,
  type TopicSettings,
} from "./topic_settings.ts";
import type { CopyOptions, Problem } from "./types.ts";

/** Maximum number of topics, and of partitions of each, with a request in flight. */
export const CONCURRENCY = 16;
/** The log of a partition that a dry run has not created. */
const MISSING_LOG = { id: -1, nextOffset: 0, labels: {} } as LogInfo;

/** Returns the logs of the target's topics, in the order of their partitions. */
export async function listLogs(
  target: ProglogClient,
  prefix = "",
): Promise<Map<string, LogInfo[]>> {
  const logs = await Array.fromAsync(target.logs.list({ prefix }));
  logs.sort((a, b) => (a.partition ?? 0) - (b.partition ?? 0));
  return Map.groupBy(logs, (log) => log.topic ?? log.name);
}

/** The selection of the problems of a topic. */
interface ProblemOptions extends Applications {
  readonly omitsOutages: boolean;
}

/** The facts about the source's groups, which are read only if a topic needs them. */
export interface LazyGroups {
  readonly readOwners: () => Promise<StateOwners>;
  readonly readOffset: SourceOffsetReader;
}

/** The copy of one topic. */
export class TopicCopy {
  partitions: PartitionCopy[] = [];
  settings: TopicSettings = { configs: {}, problems: [] };
  /** The reason why none of the partitions is copied. */
  error: ProglogError | undefined;
  /** The settings of the target, as they were last read or set. */
  targetConfigs: Readonly<Record<string, string>> = {};
  /** The changes to the settings of an empty topic that this run has adopted. */
  adoptionChanges: readonly string[] = [];
  /** The readers that have little time to catch up, in partitions whose retention runs. */
  unprotectedReaders: readonly string[] = [];
  /** Whether this run has found new records on the source after the topic had moved. */
  hasLateRecords = false;
  /** The former number of partitions, if this run adds some after the switch. */
  grownFromCount: number | undefined;
  /** The number of partitions of the source. */
  sourcePartitionCount = 0;
  /** The application that runs on the target, if this is its changelog and has records to copy. */
  runningOwner: string | undefined;
  /** The readers on the target, as of the last `inspect`. */
  readers: TopicReaders;
  /** The logs of the target, in the order of their partitions. */
  #logs: readonly LogInfo[] = [];
  #sourceId = "";
  /** The total of the source's ends when the topic was found to have moved. */
  #movedTotal = Infinity;
  /** The readers whose positions a new copy must restore, if they were read during a conflict. */
  #positions: Position[] | undefined;
  /** Whether each partition without a pause had a late copied group before this run copied any. */
  readonly #hadLateReader = new WeakMap<PartitionCopy, boolean>();
  readonly #gaps = new TopicGaps();
  /** The remedy for the partitions that a gap has stopped at the last `inspect`, if any. */
  #gapRemedy = "";
  readonly #deletions: Deletions = { offsetCount: 0, lateGroups: new Set() };

  constructor(
    readonly name: string,
    readonly target: ProglogClient,
    readonly options: Pick<CopyOptions, "follow" | "include">,
  ) {
    this.readers = new TopicReaders(target, []);
  }

  /** The phase of the topic, as far as its checked partitions show. */
  get phase(): "mirroring" | "switched" | "moved" {
    const { partitions } = this;
    if (partitions.some(({ state }) => state === "moved")) return "moved";
    // No copy writes to a partition that only the target has.
    const added = partitions.length > 0
      ? this.#logs.slice(partitions.length)
      : [];
    if (added.some(({ nextOffset }) => nextOffset > 0)) return "moved";
    const isSwitched = partitions.some(({ labels }) => labels.isSwitched);
    return isSwitched ? "switched" : "mirroring";
  }

  /** The number of partitions of the target, if it has more than the source. */
  get grownToCount(): number | undefined {
    const { length } = this.#logs;
    return length > this.sourcePartitionCount ? length : undefined;
  }

  /** The total of the source's end offsets. */
  get endTotal(): number {
    return this.partitions.reduce((sum, { ends }) => sum + ends.endOffset, 0);
  }

  /** Whether the source has acknowledged records that the copy cannot read yet. */
  get isUnreplicated(): boolean {
    return this.partitions.some(({ isUnreplicated }) => isUnreplicated);
  }

  /** The changes that would give the target the settings of the source. */
  get settingChanges(): string[] {
    return listChanges(this.targetConfigs, this.settings.configs);
  }

  /** The records that producers have written to the target. */
  get ownRecords(): OwnRecords {
    return findOwnRecords(this.#logs, this.partitions);
  }

  /** Whether the settings of the target remove records sooner than those of the source. */
  get keepsLess(): boolean {
    return keepsLess(this.targetConfigs, this.settings.configs);
  }

  /** Whether retention runs on the target, and deletes records sooner than on the source. */
  get deletesSooner(): boolean {
    return this.partitions.some(({ labels }) => labels.pause === "") &&
      retainsLess(this.targetConfigs, this.settings.configs);
  }

  /** Reports whether the operator has agreed to changes of a kind. */
  includes(kind: "settings" | "deletions"): boolean {
    return this.options.include?.includes(kind) ?? false;
  }

  /** Reports whether the target follows the source in changes of a kind. */
  follows(kind: "settings" | "deletions"): boolean {
    const { phase } = this;
    return phase === "mirroring" ||
      (phase === "switched" && this.includes(kind));
  }

  /** Like `follows`, but also sees a verdict that another run has just given (invariant 6). */
  async #stillFollows(kind: "settings" | "deletions"): Promise<boolean> {
    if (!this.follows(kind)) return false;
    if (this.includes(kind)) return true;
    const logs = (await listLogs(this.target, this.name)).get(this.name) ?? [];
    return !logs.some((log) => readLabels(log).isSwitched);
  }

  /** Returns the notices of the topic, and its failures. */
  listProblems(options: ProblemOptions): Problem[] {
    const { name, settings } = this;
    const notices = settings.problems.filter(({ isBlocking }) => !isBlocking);
    const failure = this.#findFailure(options);
    // A setting that the target has kept may be the cause of the failure.
    const messages = failure === undefined
      ? listNotices(this, [
        this.#gaps.format(),
        formatDeletions(this.#deletions),
      ])
      : [failure, ...listKeptSettings(this)];
    const toProblem = (message: string): Problem => (
      { kind: "topic", name, message, isBlocking: message === failure }
    );
    return [...notices, ...messages.map(toProblem)];
  }

  /** Records the failure of a step. */
  readonly fail = (error: unknown): void => {
    if (!isProglogError(error)) throw error;
    this.error = error;
  };

  /** Creates or grows the target. Throws `conflict` if its `logs` are another's. */
  async open(
    source: ClusterMetadata,
    logs: readonly LogInfo[] = [],
    mode: "do" | "dry_run",
  ): Promise<void> {
    const { name, target, settings: { configs, problems } } = this;
    const metadata = source.topics.get(name)!;
    const { id, errorCode, leaderIds } = metadata;
    const sourceId = `${source.clusterId}/${id}`;
    const partitionCount = leaderIds.length;
    if (errorCode !== 0) throw toSourceError(errorCode, "describe the topic");
    const problem = problems.find(({ isBlocking }) => isBlocking);
    if (problem) throw new ProglogError("invalid_argument", problem.message);
    this.#logs = logs;
    this.sourcePartitionCount = partitionCount;
    const conflict = findOtherOwner(logs, { sourceId, partitionCount });
    if (conflict !== undefined) {
      this.#positions = await listForeignPositions(target, name, logs);
      this.targetConfigs = (await target.topics.describe(name)).configs;
      throw new ProglogError("conflict", conflict);
    }
    if (logs.length < partitionCount) {
      if (logs.some((log) => readLabels(log).isSwitched)) {
        this.grownFromCount = logs.length;
      }
      const settings = { partitionCount, configs };
      const topic = await target.topics.ensure(name, settings, mode);
      if (mode === "do") {
        const wanted = { ...topic, partitionCount };
        await growTarget({ client: target, topic: name }, wanted);
        const created = (await listLogs(target, name)).get(name) ?? [];
        // Another writer may have been faster, so these logs are checked too.
        return await this.open(source, created, "dry_run");
      }
    }
    this.#sourceId = sourceId;
    this.error = undefined;
    this.partitions = leaderIds.map((_, index) => {
      const log = logs[index] ?? MISSING_LOG;
      const leader = describeLeader(metadata, index);
      const known = this.partitions[index];
      if (known?.log.id === log.id) return known.update(log, leader);
      this.#gaps.delete(index);
      this.#movedTotal = Infinity;
      return new PartitionCopy(name, index, log).update(log, leader);
    });
  }

  /** Reads what the target has to lose: its settings, and the positions of its readers. */
  async inspect({ readOwners, readOffset }: LazyGroups): Promise<void> {
    const { name, target, partitions, settings: { configs } } = this;
    const existing = partitions.filter(({ log }) => log !== MISSING_LOG);
    this.readers = new TopicReaders(target, existing);
    this.targetConfigs = existing.length > 0
      ? (await target.topics.describe(name)).configs
      : configs;
    await this.#forEach(
      ({ isOvertaken }) => isOvertaken,
      (partition) => this.#checkGap(partition, readOffset),
    );
    this.#gapRemedy = partitions.some(({ error }) => isGap(error))
      ? formatGapRemedy(await this.#listLateGroups())
      : "";
    if (this.#compactsSooner) this.stopAppends(COMPACTS_SOONER);
    await this.#checkOwner(readOwners);
    for (const partition of partitions) {
      const { sourceId, pause } = partition.labels;
      if (
        sourceId === "" || pause !== "" || this.#hadLateReader.has(partition)
      ) continue;
      const late = await listLateReaders(this, partition, "copied");
      this.#hadLateReader.set(partition, late.length > 0);
    }
  }

  /** Returns the copied groups that lose records if the target follows the source's deletions. */
  async #listLateGroups(): Promise<string[]> {
    const names = new Set<string>();
    for (const partition of this.partitions) {
      const { startOffset } = partition.ends;
      const late = await this.readers.listLateGroups(partition, startOffset);
      for (const name of late) names.add(name);
    }
    return [...names].sort();
  }

  /** Whether the target compacts sooner than the source, without consent (invariant 4). */
  get #compactsSooner(): boolean {
    return !this.follows("settings") && !this.includes("deletions") &&
      compactsSooner(this.targetConfigs, this.settings.configs);
  }

  /** Stops the partitions of a changelog that a running application would not read (invariant 5). */
  async #checkOwner(readOwners: () => Promise<StateOwners>): Promise<void> {
    const owner = this.#listGrowing().length === 0
      ? undefined
      : await findRunningOwner(this.target, this.name, readOwners);
    this.runningOwner = owner;
    if (owner !== undefined) this.stopAppends(formatRunningOwner(owner));
  }

  /** Returns the partitions that have records to copy. */
  #listGrowing(): PartitionCopy[] {
    return this.partitions.filter(({ state, nextOffset, ends }) =>
      state === "copying" && nextOffset < ends.stableOffset
    );
  }

  /** Stops the partitions that have records to copy, until their next check. */
  stopAppends(reason: string): void {
    for (const partition of this.#listGrowing()) {
      partition.fail(new ProglogError("invalid_argument", reason));
    }
  }

  /** Reads the positions that the remedy of a conflict must name. */
  async findPositions(): Promise<void> {
    if (!this.partitions.some(findConflict)) {
      this.#positions = undefined;
      return;
    }
    const positions: Position[] = [];
    for (const partition of this.partitions) {
      if (partition.log === MISSING_LOG) continue;
      positions.push(...await listPositions(this.target, partition));
    }
    // The source has no record of a partition that was added on the target.
    const { target, name, partitions: { length: firstPartition } } = this;
    const added = await listForeignPositions(target, name, this.#logs, {
      firstPartition,
    });
    this.#positions = [...positions, ...added];
  }

  /** Prepares the checked partitions for appends, and follows the source's settings. */
  async maintain(): Promise<void> {
    const { name, target, partitions, settings: { configs } } = this;
    const isAdopted = partitions.every(({ labels }) => labels.sourceId === "");
    // An unchecked partition may have moved.
    const changesSettings =
      partitions.every(({ state }) => state === "copying") &&
      this.settingChanges.length > 0 && await this.#stillFollows("settings");
    await this.#forEach(() => true, async (partition) => {
      const { sourceId, pause } = partition.labels;
      const needsPause = sourceId === "" || changesSettings ||
        partition.nextOffset < partition.ends.stableOffset ||
        (this.options.follow && this.phase !== "moved");
      // After a kill, only the label can vouch for records that the source has deleted.
      // It also precedes a gap, which would otherwise pass for another writer's records.
      const offset = Math.max(partition.nextOffset, partition.ends.startOffset);
      await this.#label(partition, needsPause ? pauses.UNCHECKED : pause, {
        offset,
        isClosed: partition.labels.isClosed && !needsPause,
      });
    });
    if (changesSettings) {
      const unset = Object.keys(this.targetConfigs)
        .filter((key) => !(key in configs));
      await target.topics.set(name, { configs, unset });
      if (isAdopted) this.adoptionChanges = this.settingChanges;
      this.targetConfigs = configs;
    }
    await this.#forEach(
      ({ isOvertaken }) => isOvertaken,
      (partition) => partition.skipDeleted(target),
    );
  }

  /** Pauses the retention again where this run has added a late reader. */
  async protectLateReaders(): Promise<void> {
    const unprotected = new Set<string>();
    await forEachConcurrently(
      this.partitions,
      CONCURRENCY,
      async (partition) => {
        const { sourceId, pause, offset } = partition.labels;
        if (sourceId === "" || pause !== "") return;
        const late = await listLateReaders(this, partition);
        if (late.length === 0) return;
        // The operator may have ended the pause despite an earlier one, so the copy only warns.
        const isAdded = this.#hadLateReader.get(partition) === false &&
          (await listLateReaders(this, partition, "copied")).length > 0;
        if (isAdded) {
          await this.#label(partition, pauses.CONFIRMED, { offset });
          this.#hadLateReader.set(partition, true);
        } else for (const name of late) unprotected.add(name);
      },
    );
    this.unprotectedReaders = [...unprotected].sort();
  }

  /** Stores the positions of a topic that has moved. With "release", retention resumes unless it has a problem. */
  async recordMove(retention: "release" | "keep"): Promise<void> {
    if (this.phase !== "moved") return;
    this.hasLateRecords ||= this.#listGrowing().length > 0;
    this.#movedTotal = Math.min(this.#movedTotal, this.endTotal);
    const hasProblem = this.partitions.some(({ error, verdict }) =>
      (error ?? verdict?.error) !== undefined
    );
    await this.#storePositions(hasProblem ? "keep" : retention, {
      isLast: false,
    });
  }

  /** Deletes the records before the start that each partition has in `starts`, if it may. */
  async trim(starts: ReadonlyMap<PartitionCopy, number>): Promise<void> {
    const isChecked = this.partitions.every(({ state }) => state === "copying");
    const isDue = (partition: PartitionCopy): boolean =>
      (starts.get(partition) ?? 0) > partition.log.lowestOffset;
    if (!isChecked || !this.partitions.some(isDue)) return;
    if (!await this.#stillFollows("deletions")) return;
    await this.#forEach(isDue, async (partition) => {
      const before = await this.readers.limitTrim(
        partition,
        starts.get(partition)!,
        {
          protectsIdle: !this.includes("deletions"),
        },
      );
      if (before <= partition.log.lowestOffset) return;
      const { name: log, id: expectLogId, lowestOffset } = partition.log;
      const late = this.includes("deletions")
        ? await this.readers.listLateGroups(partition, before)
        : [];
      // After a kill, only the label can vouch for the end of an empty log.
      if (before === partition.nextOffset) {
        await this.#label(partition, partition.labels.pause, {});
      }
      await this.target.trim({ log, before, expectLogId });
      this.#deletions.offsetCount += before - lowestOffset;
      for (const name of late) this.#deletions.lateGroups.add(name);
      partition.log = { ...partition.log, lowestOffset: before };
    });
  }

  /** Stores the phase "switched", and the positions that its verdict covers. */
  async markSwitched(): Promise<void> {
    await forEachConcurrently(
      this.partitions,
      CONCURRENCY,
      (partition) =>
        this.#label(partition, partition.labels.pause, {
          isSwitched: true,
        }),
    );
  }

  /**
   * Stores the positions, from which a later run detects a truncated source. With "release",
   * the topic has switched, and the retention of its complete partitions resumes.
   */
  finish(retention: "release" | "keep"): Promise<void> {
    return this.#storePositions(retention, { isLast: true });
  }

  async #storePositions(
    retention: "release" | "keep",
    { isLast }: { readonly isLast: boolean },
  ): Promise<void> {
    const isSwitched = retention === "release";
    await forEachConcurrently(
      this.partitions,
      CONCURRENCY,
      async (partition) => {
        if (partition.labels.sourceId === "") return;
        const isComplete = partition.nextOffset >= partition.ends.stableOffset;
        const pause = isSwitched && isComplete
          ? await this.#decidePause(partition)
          : partition.labels.pause;
        // An unchecked partition may have records of an append whose response was lost.
        const isClosed = partition.labels.isClosed ||
          (isLast && partition.state !== "unchecked");
        await this.#label(partition, pause, { isSwitched, isClosed });
      },
    );
  }

  /** Returns the pause that a partition has after the switch (invariant 2). */
  async #decidePause(partition: PartitionCopy): Promise<string> {
    const { pause } = partition.labels;
    const hasConsent = this.includes("deletions");
    if (pause === "" || (pause !== pauses.UNCHECKED && !hasConsent)) {
      return pause;
    }
    const canResume = await canResumeRetention(this, partition, { hasConsent });
    return canResume ? "" : pauses.CONFIRMED;
  }

  /** Stops a partition if the target would lose by its gap (invariant 3). */
  async #checkGap(
    partition: PartitionCopy,
    readOffset: SourceOffsetReader,
  ): Promise<void> {
    // A reader that came before the copy was promised none of the source's records.
    if (this.partitions.every(({ labels }) => labels.sourceId === "")) return;
    const { nextOffset, ends: { startOffset } } = partition;
    const gap = formatGap(
      partition.partition,
      `offsets ${nextOffset} to ${startOffset - 1}`,
    );
    const loss = this.includes("deletions")
      ? undefined
      : await this.#describeLoss(partition, readOffset);
    if (loss === undefined) {
      this.#gaps.add(partition);
      return;
    }
    const message = `${gap}, so ${loss}`;
    partition.fail(new ProglogError("offset_out_of_range", message));
  }

  /** Returns what the target loses by a gap at the end of a partition, if anything. */
  async #describeLoss(
    partition: PartitionCopy,
    readOffset: SourceOffsetReader,
  ): Promise<string | undefined> {
    const names = await this.readers.listSkipping(partition, readOffset);
    if (names.length > 0) {
      return `these readers on the target will never get them: ${
        formatNames(names, names.length)
      }`;
    }
    const keepsValues = !this.follows("deletions") &&
      getTombstoneMs(this.settings) < Infinity &&
      partition.log.lowestOffset < partition.nextOffset;
    return keepsValues
      ? "the target may keep values that they have replaced"
      : undefined;
  }

  /** Runs a step for each partition that is copying and selected. */
  #forEach(
    selects: (partition: PartitionCopy) => boolean,
    step: (partition: PartitionCopy) => Promise<void>,
  ): Promise<void> {
    const selected = this.partitions.filter((partition) =>
      partition.state === "copying" && selects(partition)
    );
    return forEachConcurrently(selected, CONCURRENCY, step);
  }

  /** Stores the labels of a partition, unless they are current. */
  async #label(
    partition: PartitionCopy,
    pause: string,
    {
      isSwitched = false,
      isClosed = partition.labels.isClosed,
      offset = partition.copiedEnd,
    },
  ): Promise<void> {
    const { log } = partition;
    assert(log !== MISSING_LOG, "a dry run changes a label");
    const labels = formatLabels({
      sourceId: this.#sourceId,
      offset,
      isSwitched: isSwitched || this.phase !== "mirroring",
      isClosed,
      keepsUnread: !this.includes("deletions") &&
        getTombstoneMs(this.settings) < Infinity,
      pause,
    });
    const isCurrent = Object.entries(labels)
      .every(([key, value]) => (log.labels[key] ?? "") === value);
    if (isCurrent) return;
    await this.target.logs.alter(log.name, { labels });
    partition.log = { ...partition.log, labels };
  }

  /** Returns one message for all failures of the topic, or undefined without a failure. */
  #findFailure(
    { omitsOutages, ...applications }: ProblemOptions,
  ): string | undefined {
    const isReported = (
      error: ProglogError | undefined,
    ): error is ProglogError =>
      error !== undefined && !(omitsOutages && isOutage(error));
    // One remedy may give consent for all partitions, so each of their failures is named.
    const errors = isReported(this.error)
      ? [this.error]
      : this.partitions.flatMap(
        ({ error, verdict }) => [error, verdict?.error].find(isReported) ?? [],
      );
    if (errors.length > 0) {
      const stopped = this.partitions.filter(({ error }) =>
        error !== undefined && !isGap(error) && !isOutage(error)
      );
      const text = [
        [...new Set(errors.map(({ message }) => message))].join(". "),
        errors.some(isGap) ? this.#gapRemedy : "",
        errors.some(({ details }) => "grant" in details) ? ALL_GRANTS : "",
        formatGrowingGaps(stopped, this.settings),
      ].join("");
      const hasConflict = errors.some(({ code }) => code === "conflict");
      // A remedy that omitted the readers would lose their positions.
      const positions = this.#positions;
      if (!hasConflict || !positions) return text;
      return text + formatConflictRemedy(this, positions, applications);
    }
    if (this.phase === "switched" && this.#compactsSooner) {
      return COMPACTS_SOONER;
    }
    return this.endTotal > this.#movedTotal ? BOTH_WRITTEN : undefined;
  }
}

/** Returns the reason for a conflict, unless each log is a copy of the source or is empty. */
function findOtherOwner(
  logs: readonly LogInfo[],
  source: { readonly sourceId: string; readonly partitionCount: number },
): string | undefined {
  const fits = logs.length <= source.partitionCount;
  for (const log of logs.slice(0, source.partitionCount)) {
    const { sourceId } = readLabels(log);
    if (sourceId === source.sourceId) continue;
    if (sourceId === "" && log.nextOffset === 0 && fits) continue;
    return sourceId === ""
      ? "The target has a topic of this name with other records or more partitions"
      : "The target is a copy of another cluster's topic, or the source has recreated it";
  }
  return undefined;
}

/** Returns the error of a partition whose clusters differ, if they do. */
function findConflict(
  { error, verdict }: PartitionCopy,
): ProglogError | undefined {
  return [error, verdict?.error].find((it) => it?.code === "conflict");
}

/** Reports whether an error is that of a partition which a gap has stopped. */
function isGap(error: ProglogError | undefined): boolean {
  return error?.code === "offset_out_of_range";
}
