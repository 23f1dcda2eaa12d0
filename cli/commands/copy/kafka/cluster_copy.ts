/**
 * Copies the records of a Kafka cluster in rounds: while the ranges of one round are
 * appended, the next round is fetched. A periodic refresh reads the state of both
 * clusters, and derives all other work and all problems from it.
 */
import type { ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { pause } from "../../../terminal/lines.ts";
import { type CopiedAccess, copyAccess } from "./access.ts";
import { type CopiedGroups, copyGroups, type GroupHistory } from "./groups.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { CONCURRENCY, listLogs, readLabels, TopicCopy } from "./topic_copy.ts";
import { readTopicSettings } from "./topic_settings.ts";
import type { Clusters, CopiedTopic, Problem } from "./types.ts";
import { verifyCopy } from "./verify.ts";

/** The options of a copy. In `selection`, a * matches any text of a topic's name. */
export interface CopyOptions {
  readonly follow: boolean;
  readonly dryRun: boolean;
  readonly json: boolean;
  readonly selection: string;
  readonly include?: readonly string[];
  readonly outageMsMax: number;
}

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
const DELETED =
  "The source has deleted or hidden it. Run `proglog topics delete TOPIC` on the target, or keep it with `proglog topics release TOPIC`";

/** The copy of the topics of a cluster whose names match a pattern. */
export class ClusterCopy {
  topics: TopicCopy[] = [];
  copiedBytes = 0;
  /** The problems of target topics that have lost their source. */
  deletions: Problem[] = [];
  #groups: CopiedGroups = { groups: [], problems: [] };
  #access: CopiedAccess | undefined;
  readonly #history: GroupHistory = new Map();
  readonly #reader: CommittedReader;
  readonly #pattern: RegExp;

  constructor(
    readonly clusters: Clusters,
    public metadata: ClusterMetadata,
    readonly options: CopyOptions,
  ) {
    const pattern = options.selection.split("*").map(RegExp.escape).join(".*");
    this.#pattern = new RegExp(`^(?!__remote_log_metadata$)${pattern}$`);
    this.#reader = new CommittedReader(clusters.source);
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

  /** Returns the groups, the changes of access and the problems. */
  listFindings({ omitsOutages = false } = {}): Findings {
    const accessChanges = this.#access?.changes ?? [];
    const problems = [
      ...this.topics.flatMap((topic) => topic.listProblems({ omitsOutages })),
      ...this.deletions,
      ...this.#groups.problems,
      ...this.#access?.problems ?? [],
    ];
    return { groups: this.#groups.groups, accessChanges, problems };
  }

  /** Opens the target topics, and checks their partitions. No transfer may be running. */
  async refresh(mode: "do" | "dry_run"): Promise<void> {
    const { source, target } = this.clusters;
    const logs = await listLogs(target);
    const { clusterId, topics } = this.metadata = await source.fetchMetadata();
    const known = new Map(this.topics.map((topic) => [topic.name, topic]));
    const names = [...topics.keys()].sort().filter((name) =>
      !topics.get(name)!.isInternal && this.#pattern.test(name)
    );
    const settings = await readTopicSettings(source, names);
    const selected = names.map((name) =>
      known.get(name) ?? new TopicCopy(name, target)
    );
    await forEachConcurrently(selected, CONCURRENCY, async (topic) => {
      const { name, fail } = topic;
      topic.settings = settings.get(name)!;
      await topic.open(this.metadata, logs.get(name), mode).catch(fail);
    });
    this.topics = selected;
    this.deletions = [...logs].flatMap(([name, [log]]) => {
      const { sourceId, pause } = readLabels(log!);
      const isOurs = sourceId.startsWith(`${clusterId}/`) &&
        this.#pattern.test(name);
      if (!isOurs || topics.has(name)) return [];
      return { kind: "topic", name, message: DELETED, isBlocking: !!pause };
    });
    await this.#check();
    if (mode === "do") await this.forEachTopic((topic) => topic.maintain());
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

  /** Copies the offsets of the groups and, once, the ACLs and quotas. */
  async copyExtras(): Promise<void> {
    const { clusters, options: { include = [], dryRun: isDryRun } } = this;
    const topics = this.#listRanges(({ nextOffset }) => nextOffset);
    const options = { isDryRun, history: this.#history };
    this.#groups = await copyGroups(clusters, topics, options);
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
    const rows = await verifyCopy(clusters, topics, { previous, onProgress });
    for (const [index, row] of rows.entries()) partitions[index]!.verdict = row;
  }

  /** Reads the source's ends, and compares the tails of the unchecked partitions. */
  async #check(): Promise<void> {
    const { partitions, clusters } = this;
    const ends = await listEnds(clusters.source, this.metadata, partitions);
    const tails = new Map(partitions.map((p, n) => [p, p.observe(ends[n]!)]));
    const ranges = this.#listRanges((p) => tails.get(p) ?? 0, TAIL_OFFSETS);
    const rows = await verifyCopy(clusters, ranges);
    for (const [index, partition] of partitions.entries()) {
      if (tails.get(partition) !== undefined) partition.confirm(rows[index]!);
    }
  }

  /** Returns up to `countMax` offsets before an end, for each of `partitions`. */
  #listRanges(
    getEnd: (partition: PartitionCopy) => number,
    countMax = Infinity,
  ): CopiedTopic[] {
    return this.topics.map(({ name, partitions, error }) => {
      const nextOffsets = error ? [] : partitions.map(getEnd);
      const fromOffsets = nextOffsets.map((end, index) =>
        Math.min(end, Math.max(end - countMax, partitions[index]!.ownStart))
      );
      return { name, fromOffsets, nextOffsets };
    });
  }
}
