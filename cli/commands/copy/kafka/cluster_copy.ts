/**
 * Copies the records of a Kafka cluster in rounds: while the ranges of one round are
 * appended, the next round is fetched. A periodic refresh reads the state of both
 * clusters, and derives all other work and all problems from it.
 *
 * topic_copy.ts, partition_copy.ts and groups.ts define the phases of each topic,
 * partition and offset. This file orders their steps:
 *
 * 1. The groups are copied before a partition gets its first record.
 * 2. The target is trimmed only to a start that the source had before all groups were last
 *    copied, so that no offset that is valid there becomes invalid here.
 * 3. A compacted partition is verified again from its start if a tombstone may have
 *    expired before it was copied.
 * 4. Retention resumes only after all groups are copied, because one of them may be late.
 * 5. A Streams application that runs on the target gets no input while a changelog waits.
 */
import { isProglogError, type ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { type Partition } from "../../../../core/text/vocabulary.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import {
  listEnds,
  listLeaderEnds,
} from "../../../../net/kafka_client/list_ends.ts";
import type {
  ClusterMetadata,
  PartitionEnds,
} from "../../../../net/kafka_client/types.ts";
import { pause } from "../../../terminal/lines.ts";
import { type CopiedAccess, copyAccess } from "./access.ts";
import { QUIET_MS, SourceActivity } from "./activity.ts";
import { AWAITS_TOPICS, describeStale } from "./group_messages.ts";
import { readGroupSettings } from "./group_settings.ts";
import {
  type CopiedGroups,
  copyGroups,
  createCopiedGroups,
  findStateOwners,
  type GroupHistory,
} from "./groups.ts";
import { readLabels } from "./labels.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { listImportedGroups } from "./readers.ts";
import { blockIfHidden, readScope, type SourceScope } from "./scope.ts";
import { readGroups, type SourceGroup, toKey } from "./source_groups.ts";
import type { StateOwners } from "./state_owners.ts";
import { formatRunningOwner } from "./streams_messages.ts";
import {
  CONCURRENCY,
  type LazyGroups,
  listLogs,
  TopicCopy,
} from "./topic_copy.ts";
import { formatHeldTopic } from "./topic_messages.ts";
import { getTombstoneMs, readTopicSettings } from "./topic_settings.ts";
import type { Clusters, CopiedTopic, CopyOptions, Problem } from "./types.ts";
import { type Verdict, verifyCopy } from "./verify.ts";

/** The facts that every report has. */
export interface Findings {
  readonly groups: CopiedGroups["groups"];
  readonly accessChanges: readonly string[];
  readonly problems: Problem[];
}

const ROUND_LIMITS = { waitMs: 1_000, bytesMax: 4 * 1024 * 1024 };
/** The delay before a round that has nothing to catch up with. */
const IDLE_MS = 100;
/** The number of offsets at the end of a target partition that a check compares. */
const TAIL_OFFSETS = 32;
/** Kafka's internal topics. It does not mark the last, and a hidden topic has no mark. */
const INTERNAL_TOPICS = [
  "__cluster_metadata",
  "__consumer_offsets",
  "__share_group_state",
  "__transaction_state",
  "__remote_log_metadata",
];
const DELETED =
  "The source has deleted or hidden it, or it was renamed on the target, which keeps its records";
const RESUME_RETENTION =
  ". `proglog topics release TOPIC` resumes its retention";
const DELETE_COPY = ", and `proglog topics delete TOPIC` deletes it";
const COPY_NO_MORE =
  ". No topic is left to copy, so this run can give no verdict. A topic that has moved needs none, so leave it out of later runs";

/** The copy of the topics of a cluster whose names match a pattern. */
export class ClusterCopy {
  topics: TopicCopy[] = [];
  copiedBytes = 0;
  /** The problems of target topics that have lost their source. */
  deletions: Problem[] = [];
  scope: SourceScope = { sizes: new Map(), problems: [] };
  /** The notices of the plan that the verdict repeats. */
  planNotices: Problem[] = [];
  /** The result of the last copy of the groups. */
  groups: CopiedGroups = createCopiedGroups();
  /** The topics whose source was not quiet at the last refresh. */
  busyTopics: string[] = [];
  /** Those of them in which this run has seen activity. The others may be idle. */
  activeTopics: string[] = [];
  readonly #activity: SourceActivity;
  /** The notices of `findStaleGroups`. */
  #staleGroups: Problem[] = [];
  /** The notices of `readGroupSettings`, for all groups of the source. */
  #groupSettings: Problem[] = [];
  /** The names of the topics and logs of both clusters at the last refresh. */
  #takenNames: ReadonlySet<string> = new Set();
  #access: CopiedAccess | undefined;
  readonly #history: GroupHistory = new Map();
  /** The partitions that were checked when the groups were copied. */
  readonly #partitionsWithGroups = new WeakSet<PartitionCopy>();
  /** The end of the last copy of the groups. An older one must not overwrite a newer one. */
  #groupsCopied: Promise<void> = Promise.resolve();
  readonly #reader: CommittedReader;
  readonly #selected: RegExp;
  readonly #excluded: RegExp;

  constructor(
    readonly clusters: Clusters,
    public metadata: ClusterMetadata,
    readonly options: CopyOptions,
  ) {
    this.#selected = toRegExp(options.selection.split(","));
    this.#excluded = toRegExp([...INTERNAL_TOPICS, ...options.exclude ?? []]);
    this.#activity = new SourceActivity(options.quietMs ?? QUIET_MS);
    this.#reader = new CommittedReader(clusters.source);
  }

  /** Whether the copy covers everything that the source has. */
  get isWhole(): boolean {
    const { selection, exclude = [] } = this.options;
    return selection === "*" && exclude.length === 0 &&
      this.scope.problems.length === 0;
  }

  /** The partitions of the topics that are open. */
  get partitions(): PartitionCopy[] {
    return this.topics.flatMap((topic) => topic.error ? [] : topic.partitions);
  }

  /** A failure of a topic or partition that is expected to pass. */
  get outage(): ProglogError | undefined {
    const parts = [...this.topics, ...this.partitions];
    return parts.find(({ error }) => isOutage(error))?.error;
  }

  /** Whether every partition has reached its goal, or cannot without the user's help. */
  get isSettled(): boolean {
    return !this.topics.some(({ error }) => isOutage(error)) &&
      this.partitions.every(({ error, state, nextOffset, goalOffset }) =>
        (error && !isOutage(error)) ||
        (state !== "unchecked" && nextOffset >= goalOffset!)
      );
  }

  /** Whether every partition is copied up to the source's end, also beyond open transactions. */
  get isComplete(): boolean {
    return this.topics.every(({ error }) => error === undefined) &&
      this.partitions.every(({ nextOffset, ends, isUnreplicated, error }) =>
        nextOffset >= ends.endOffset && !isUnreplicated && !isOutage(error)
      );
  }

  /** Returns the groups, the changes of access and the problems. */
  listFindings({ omitsOutages = false } = {}): Findings {
    const {
      groups,
      problems: groupProblems,
      outages,
      owners,
    } = this.groups;
    const missingGroups = outages.map(({ message }): Problem => (
      { kind: "source", name: "", message, isBlocking: true }
    ));
    const hasState = (group: string): boolean =>
      owners.hasState(
        group,
        this.metadata.topics.keys(),
        (topic) => this.#hasOffsets(group, topic),
      );
    const listed = new Set([...groups, ...groupProblems].map((it) => it.name));
    const problems = [
      ...this.planNotices,
      ...this.topics.length === 0
        ? blockIfHidden(this.scope.problems)
        : this.scope.problems,
      ...this.topics.flatMap((it) =>
        it.listProblems({
          ...this.groups,
          omitsOutages,
          hasState,
          takenNames: this.#takenNames,
        })
      ),
      ...this.deletions,
      ...groupProblems,
      ...this.#groupSettings.filter(({ name }) =>
        listed.has(name) || this.options.selection === "*"
      ),
      ...this.#staleGroups,
      ...omitsOutages ? [] : missingGroups,
      ...this.#access?.problems ?? [],
    ];
    const current = groups.filter(({ state }) => state === "current");
    const blocked = new Set(
      current.filter(({ name }) => this.#isBlocked(name, problems)),
    );
    const waiting = current.filter((group) =>
      !blocked.has(group) && this.#awaitsTopics(group.name)
    );
    for (const { name, hasMembers } of waiting) {
      if (hasMembers) continue;
      const message = AWAITS_TOPICS;
      problems.push({ kind: "group", name, message, isBlocking: false });
    }
    const heldBack = new Set([...blocked, ...waiting]);
    return {
      groups: groups.map((group) =>
        heldBack.has(group) ? { ...group, state: "behind" } : group
      ),
      accessChanges: this.#access?.changes ?? [],
      problems,
    };
  }

  /** Reports whether a problem keeps a group from moving. */
  #isBlocked(group: string, problems: readonly Problem[]): boolean {
    const { owners } = this.groups;
    return problems.some(({ kind, name, isBlocking }) =>
      isBlocking &&
      (kind === "group"
        ? name === group
        : owners.isStateOf(group, name) || this.#hasOffsets(group, name))
    );
  }

  /** Reports whether a group is a Streams application, and the copy is incomplete. */
  #awaitsTopics(group: string): boolean {
    const { owners } = this.groups;
    // Any topic may be an application's output, and an open transaction hides committed records.
    return this.topics.some(({ name }) => owners.isStateOf(group, name)) &&
      !this.isComplete;
  }

  /** Reports whether a group has offsets in a topic of the source. */
  #hasOffsets(group: string, topic: string): boolean {
    const keys = this.groups.sourceOffsets.get(group)?.keys();
    return keys?.some((key) => key.startsWith(`${topic}/`)) ?? false;
  }

  /** Returns the reason why a pattern selects no topic, or undefined if it selects one. */
  explainEmptyPattern(pattern: string): string | undefined {
    const matcher = toRegExp([pattern]);
    const matches = (name: string): boolean => matcher.test(name);
    const selected = [...this.topics, ...this.deletions];
    if (selected.some(({ name }) => matches(name))) return undefined;
    const found = [...this.metadata.topics].filter(([name]) => matches(name));
    if (found.length === 0) return `the source shows no topic "${pattern}"`;
    const isInternal = found.every(([name, { isInternal }]) =>
      isInternal || INTERNAL_TOPICS.includes(name)
    );
    return isInternal
      ? `"${pattern}" selects only Kafka's internal topics, which are never copied; the offsets of groups are copied with their topics`
      : `the source shows no topic "${pattern}" that is not excluded`;
  }

  /** Returns the patterns of --exclude that match no topic of the source. */
  listUnusedExclusions(): string[] {
    const { exclude = [] } = this.options;
    return exclude.filter((pattern) => {
      const matcher = toRegExp([pattern]);
      return !this.metadata.topics.keys().some((name) => matcher.test(name));
    });
  }

  /** Returns the time until all topics are quiet, unless producers write again. */
  getQuietDelayMs(): number {
    const nowMs = Date.now();
    return this.topics.reduce(
      (max, topic) =>
        Math.max(max, this.#activity.observe(topic, nowMs) - nowMs),
      0,
    );
  }

  /** Finds out what the source stores, and what it hides or the copy leaves out. */
  async readScope(): Promise<void> {
    const isSelected = (name: string): boolean => this.#isSelected(name);
    this.scope = await readScope(this.clusters, this.metadata, isSelected);
    this.#groupSettings = await readGroupSettings(this.clusters);
  }

  /** Finds the groups with copied offsets that the last copy of the groups did not see. */
  async findStaleGroups(): Promise<void> {
    const { sourceOffsets, outages } = this.groups;
    if (outages.length > 0) return;
    const stale = new Map<string, Partition[]>();
    await this.forEachTopic(async ({ target, partitions }) => {
      for (const partition of partitions) {
        if (partition.state === "unchecked") continue;
        for (const name of await listImportedGroups(target, partition)) {
          if (sourceOffsets.get(name)?.has(toKey(partition))) continue;
          stale.getOrInsert(name, []).push(partition);
        }
      }
    });
    this.#staleGroups = [...stale.keys()].sort().map((name) => {
      const partitions = stale.get(name)!.sort((a, b) =>
        a.topic.localeCompare(b.topic) || a.partition - b.partition
      );
      const message = describeStale(partitions);
      return { kind: "group", name, message, isBlocking: false };
    });
  }

  /** Opens the target topics, and checks their partitions. No transfer may be running. */
  async refresh(mode: "do" | "dry_run"): Promise<void> {
    const { source, target } = this.clusters;
    const logs = await listLogs(target);
    const { clusterId, topics } = this.metadata = await source.fetchMetadata();
    this.#takenNames = new Set([...logs.keys(), ...topics.keys()]);
    const known = new Map(this.topics.map((topic) => [topic.name, topic]));
    const names = [...topics.keys()].sort().filter((name) =>
      !topics.get(name)!.isInternal && this.#isSelected(name)
    );
    const settings = await readTopicSettings(source, names);
    const selected = names.map((name) =>
      known.get(name) ?? new TopicCopy(name, target, this.options)
    );
    await forEachConcurrently(selected, CONCURRENCY, async (topic) => {
      const { name, fail } = topic;
      topic.settings = settings.get(name)!;
      await topic.open(this.metadata, logs.get(name), mode).catch(fail);
    });
    this.topics = selected;
    this.deletions = [...logs].flatMap(([name, [log]]) => {
      const { sourceId, isSwitched, pause } = readLabels(log!);
      const isOurs = sourceId.startsWith(`${clusterId}/`) &&
        this.#isSelected(name);
      if (!isOurs || topics.has(name)) return [];
      // A verdict about no topic would pass for one about this topic.
      const isBlocking = !isSwitched || names.length === 0;
      // After the switch, the target may have records that the source never had.
      const message = DELETED + (pause === "" ? "" : RESUME_RETENTION) +
        (isSwitched ? "" : DELETE_COPY) +
        (names.length === 0 ? COPY_NO_MORE : "");
      return { kind: "topic", name, message, isBlocking };
    });
    await this.#check();
    const groups = createLazyGroups(this.clusters, this.metadata);
    await this.forEachTopic((topic) => topic.inspect(groups));
    if (mode === "dry_run") return;
    await this.forEachTopic((topic) => topic.maintain());
    const lacksGroups = this.partitions.some((partition) =>
      partition.state !== "unchecked" &&
      !this.#partitionsWithGroups.has(partition)
    );
    if (lacksGroups) await this.#copyGroups();
    this.#holdTopics();
    await this.forEachTopic((topic) => topic.protectLateReaders());
    const retention = this.#hasAllGroups ? "release" : "keep";
    await this.forEachTopic((topic) => topic.recordMove(retention));
    await this.forEachTopic((topic) => topic.findPositions());
  }

  /** Runs a step for each open topic. A failure concerns only that topic. */
  forEachTopic(step: (topic: TopicCopy) => Promise<void>): Promise<void> {
    const open = this.topics.filter(({ error }) => error === undefined);
    const run = (topic: TopicCopy) => step(topic).catch(topic.fail);
    return forEachConcurrently(open, CONCURRENCY, run);
  }

  /** Copies until `isDue` returns true or, without --follow, up to the goals. */
  async transfer(isDue: () => boolean): Promise<void> {
    const { clusters: { target, signal }, options: { follow } } = this;
    let appending = Promise.resolve();
    do {
      const active = this.partitions.filter(({ state }) => state === "copying");
      const behind = active.filter(({ offset, ends, goalOffset, error }) =>
        offset < (follow || error ? ends.stableOffset : goalOffset!)
      );
      if (behind.length === 0) await pause(IDLE_MS);
      if (behind.length === 0 && !follow) break;
      const fetched = behind.length > 0 ? behind : active;
      const [results] = await Promise.all([
        this.#reader.fetch(this.metadata, fetched, { ...ROUND_LIMITS, signal }),
        appending,
      ]);
      const appends = results.flatMap((range, index) => {
        const partition = fetched[index]!;
        return partition.receive(range) ? { partition, range } : [];
      });
      appending = forEachConcurrently(appends, 4 * CONCURRENCY, async (job) => {
        const { partition, range } = job;
        await partition.append(target, range);
        if (partition.state !== "copying") return;
        for (const { length } of range.batches) this.copiedBytes += length;
      });
    } while (!isDue());
    await appending;
  }

  /** Copies the offsets of the groups, the source's deletions and, once, the ACLs and quotas. */
  async copyExtras(): Promise<void> {
    const { clusters, options: { include = [], dryRun: isDryRun } } = this;
    await this.#copyGroups();
    // A copied quota or denial may apply to the copy itself, so the records go first.
    if (!isDryRun && !this.isSettled) return;
    const acls = include.includes("acls");
    const quotas = include.includes("quotas");
    this.#access ??= await copyAccess(clusters, { acls, quotas, isDryRun });
  }

  /** Compares the records that have been copied since the last call. */
  async verify(onProgress: (done: number, of: number) => void): Promise<void> {
    const { clusters, partitions } = this;
    const previous = partitions.flatMap(({ verdict }) => verdict ?? []);
    const topics = this.#listRanges(({ nextOffset }) => nextOffset);
    const tombstoneMs = new Map(
      this.topics.map(({ name, settings }) => [name, getTombstoneMs(settings)]),
    );
    let rows = await verifyCopy(clusters, topics, { previous, onProgress });
    const trusted = rows.filter((row, index) =>
      !mayLackTombstones(partitions[index]!, row, tombstoneMs.get(row.topic)!)
    );
    if (trusted.length < rows.length) {
      rows = await verifyCopy(clusters, topics, { previous: trusted });
    }
    for (const [index, row] of rows.entries()) {
      partitions[index]!.setVerdict(row);
    }
  }

  /** Whether the last copy of the groups has given each of them its position on the target. */
  get #hasAllGroups(): boolean {
    const { outages, problems } = this.groups;
    return outages.length === 0 &&
      !problems.some(({ isBlocking }) => isBlocking);
  }

  #isSelected(name: string): boolean {
    return this.#selected.test(name) && !this.#excluded.test(name);
  }

  /** Stops the topics whose records a group would repeat, skip, or process without its state. */
  #holdTopics(): void {
    const owners = this.topics.flatMap(({ runningOwner }) =>
      runningOwner ?? []
    );
    for (const topic of this.topics) {
      const group = this.groups.heldTopics.get(topic.name);
      if (group !== undefined) topic.stopAppends(formatHeldTopic(group));
      const owner = owners.find((name) => this.#hasOffsets(name, topic.name));
      if (owner !== undefined) topic.stopAppends(formatRunningOwner(owner));
    }
  }

  /** Copies the groups after the previous call has, and then trims the target. */
  #copyGroups(): Promise<void> {
    const run = async (): Promise<void> => {
      const isDryRun = this.options.dryRun;
      const checked = this.partitions.filter((it) => it.state !== "unchecked");
      const starts = new Map(checked.map((partition) => [
        partition,
        Math.min(partition.ends.startOffset, partition.nextOffset),
      ]));
      const topics = this.#listRanges(({ nextOffset }) => nextOffset);
      const options = { isDryRun, history: this.#history };
      this.groups = await copyGroups(this.clusters, topics, options);
      for (const partition of checked) {
        this.#partitionsWithGroups.add(partition);
      }
      if (this.#hasAllGroups && !isDryRun) {
        await this.forEachTopic((topic) => topic.trim(starts));
      }
    };
    return this.#groupsCopied = this.#groupsCopied.then(run, run);
  }

  /** Reads the source's ends, compares the tails of the unchecked partitions, and locates conflicts. */
  async #check(): Promise<void> {
    const { partitions, clusters } = this;
    const timeMs = Date.now();
    const ends = await this.#readEnds(partitions);
    const tailEnds = new Map(partitions.map((partition, index) => [
      partition,
      partition.observe(ends[index]!, timeMs),
    ]));
    const nowMs = Date.now();
    const busy = this.topics.filter((topic) =>
      this.#activity.observe(topic, nowMs) > nowMs
    );
    this.busyTopics = busy.map(({ name }) => name);
    this.activeTopics = busy.filter((topic) => this.#activity.hasChanged(topic))
      .map(({ name }) => name);
    const ranges = this.#listRanges(
      (it) => tailEnds.get(it) ?? 0,
      TAIL_OFFSETS,
    );
    const rows = await verifyCopy(clusters, ranges);
    for (const [index, partition] of partitions.entries()) {
      if (tailEnds.get(partition) !== undefined) {
        partition.confirm(rows[index]!);
      }
    }
    const heads = this.#listRanges(({ searchEnd }) => searchEnd ?? 0);
    for (const [index, row] of (await verifyCopy(clusters, heads)).entries()) {
      partitions[index]!.locateConflict(row);
    }
  }

  /** Returns the source's ends in each partition, and sets the ends of their leaders. */
  async #readEnds(
    partitions: readonly PartitionCopy[],
  ): Promise<(PartitionEnds | ProglogError)[]> {
    const { clusters: { source }, metadata } = this;
    // Read first, a leader's end is the higher one only if its followers are late.
    const leaderEnds = await listLeaderEnds(source, metadata, partitions);
    const ends = await listEnds(source, metadata, partitions);
    return leaderEnds.map((end, index) => {
      // Another broker than Apache Kafka may refuse the request.
      partitions[index]!.leaderEnd = isProglogError(end) ? 0 : end;
      return isProglogError(end) && isOutage(end) ? end : ends[index]!;
    });
  }

  /** Returns up to `countMax` offsets before an end, for each of `partitions`. */
  #listRanges(
    getEnd: (partition: PartitionCopy) => number,
    countMax = Infinity,
  ): CopiedTopic[] {
    return this.topics.map(({ name, partitions, settings, error }) => {
      const nextOffsets = error ? [] : partitions.map(getEnd);
      const fromOffsets = nextOffsets.map((end, index) =>
        Math.min(end, Math.max(end - countMax, partitions[index]!.ownStart))
      );
      const select = (test: (it: PartitionCopy) => boolean): Set<number> =>
        new Set(partitions.filter(test).map(({ partition }) => partition));
      const isCompacted = getTombstoneMs(settings) < Infinity;
      const deleted = partitions.map((partition) => partition.deleted);
      return {
        name,
        fromOffsets,
        nextOffsets,
        copiedEnds: partitions.map((partition) => partition.nextOffset),
        closed: select(({ labels }) => labels.isClosed),
        differing: select(({ hasDifference }) => hasDifference),
        equalEnds: error ? [] : partitions.map(({ equalEnd }) => equalEnd),
        leaders: partitions.map(({ leader }) => leader),
        logIds: partitions.map(({ log }) => Math.max(0, log.id)),
        unchecked: select(({ state }) => state === "unchecked"),
        deleted,
        targetStarts: partitions.map(({ log }) => log.lowestOffset ?? 0),
        expiredOffsets: partitions.map((it) => it.verdict?.expiredOffset ?? -1),
        isCompacted,
      };
    });
  }
}

/** Returns the groups of the source, which it reads at most once. */
function createLazyGroups(
  clusters: Clusters,
  metadata: ClusterMetadata,
): LazyGroups {
  let pages: Promise<(SourceGroup[] | ProglogError)[]> | undefined;
  let owners: Promise<StateOwners> | undefined;
  const read = () => pages ??= Array.fromAsync(readGroups(clusters, metadata));
  return {
    readOwners: () => owners ??= read().then(findStateOwners),
    readOffset: async (group, partition) =>
      (await read()).flatMap((page) => isProglogError(page) ? [] : page)
        .find(({ name }) => name === group)
        ?.offsets.find((it) => toKey(it) === toKey(partition))?.offset,
  };
}

/** Returns the expression that matches the whole of any of some patterns. */
function toRegExp(patterns: readonly string[]): RegExp {
  const parts = patterns.map((pattern) =>
    pattern.split("*").map(RegExp.escape).join(".*")
  );
  return new RegExp(`^(?:${parts.join("|")})$`);
}

/**
 * Reports whether the source may have removed a tombstone from the offsets that `row` adds
 * to the partition's previous verdict. Its key may have a value in the earlier offsets.
 */
function mayLackTombstones(
  { verdict: previous, verifiedMs }: PartitionCopy,
  row: Verdict[number],
  tombstoneMs: number,
): boolean {
  if (previous === undefined || row.error !== undefined) return false;
  const hasGaps = row.sourceCount - previous.sourceCount <
    row.nextOffset - previous.nextOffset;
  // Half of the time allows for the clocks of the producers, by which old brokers count.
  return hasGaps && Date.now() - verifiedMs > tombstoneMs / 2;
}
