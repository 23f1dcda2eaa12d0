/**
 * Copies the records of a Kafka cluster in rounds: while the ranges of one round are
 * appended, the next round is fetched. A periodic refresh reads the state of both
 * clusters, and derives all other work and all problems from it.
 */
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { pause } from "../../../terminal/lines.ts";
import { CONCURRENCY, listLogs, readLabels, TopicCopy } from "./topic_copy.ts";
import { readTopicSettings } from "./topic_settings.ts";
import type { Clusters, CopiedTopic, Problem } from "./types.ts";
import { verifyCopy } from "./verify.ts";

const ROUND_LIMITS = { waitMs: 1_000, bytesMax: 8 * 1024 * 1024 };
/** The delay before a round that has nothing to catch up with. */
const IDLE_MS = 100;
/** The number of topics whose settings a refresh reads again. */
const SETTINGS_PER_REFRESH = 200;
/** The number of offsets at the end of a target partition that a check compares. */
const TAIL_OFFSETS = 32;
const DELETED =
  "The source has deleted or hidden it. Run `proglog topics delete TOPIC` on the target, or keep it with `proglog topics release TOPIC`";

/** The copy of the topics of a cluster whose names match a pattern. */
export class ClusterCopy {
  topics: TopicCopy[] = [];
  /** The problems of target topics that have lost their source. */
  deletions: Problem[] = [];
  copiedBytes = 0;
  readonly #reader: CommittedReader;
  readonly #pattern: RegExp;
  #refreshCount = 0;

  constructor(
    readonly clusters: Clusters,
    public metadata: ClusterMetadata,
    selection: string,
  ) {
    const pattern = selection.split("*").map(RegExp.escape).join(".*");
    this.#pattern = new RegExp(`^(?!__remote_log_metadata$)${pattern}$`);
    this.#reader = new CommittedReader(clusters.source);
  }

  /** The partitions of the topics that are open. */
  get partitions() {
    return this.topics.flatMap((topic) => topic.error ? [] : topic.partitions);
  }

  /** The end of the copied offsets in each partition. */
  get positions(): CopiedTopic[] {
    return this.topics.map(({ name, partitions, error }) => (
      { name, nextOffsets: error ? [] : partitions.map((p) => p.nextOffset) }
    ));
  }

  /** Whether every partition has reached its goal, or cannot without the user's help. */
  get isSettled(): boolean {
    return !this.topics.some(({ error }) => isOutage(error)) &&
      this.partitions.every(({ error, state, nextOffset, goalOffset }) =>
        (error && !isOutage(error)) ||
        (state !== "unchecked" && nextOffset >= goalOffset!)
      );
  }

  /** Opens the target topics, and checks their partitions. No transfer may be running. */
  async refresh(mode: "do" | "dry_run"): Promise<void> {
    const { source, target } = this.clusters;
    const logs = await listLogs(target);
    const { clusterId, topics } = this.metadata = await source.fetchMetadata();
    const known = new Map(this.topics.map((topic) => [topic.name, topic]));
    const selected = [...topics.keys()].sort().filter((name) =>
      !topics.get(name)!.isInternal && this.#pattern.test(name)
    ).map((name) => known.get(name) ?? new TopicCopy(name, target));
    const stride = Math.ceil(selected.length / SETTINGS_PER_REFRESH);
    const turn = this.#refreshCount++ % stride;
    const due = selected.filter(({ name, error }, n) =>
      error || !known.has(name) || n % stride === turn
    );
    const settings = await readTopicSettings(source, due.map((t) => t.name));
    await forEachConcurrently(selected, CONCURRENCY, async (topic) => {
      const metadata = topics.get(topic.name)!;
      const identified = { ...metadata, id: `${clusterId}/${metadata.id}` };
      topic.settings = settings.get(topic.name) ?? topic.settings;
      await topic.open(identified, logs.get(topic.name), mode).catch(
        topic.fail,
      );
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
    return forEachConcurrently(open, CONCURRENCY, (t) => step(t).catch(t.fail));
  }

  /** Copies up to the goals, or up to the source's ends, until `isDue` returns true. */
  async transfer(limit: "goals" | "ends", isDue: () => boolean): Promise<void> {
    const { target, signal } = this.clusters;
    let appending = Promise.resolve();
    do {
      const active = this.partitions.filter(({ state }) => state === "copying");
      const behind = active.filter(({ offset, ends, goalOffset }) =>
        offset < (limit === "ends" ? ends.stableOffset : goalOffset!)
      );
      if (behind.length === 0) await pause(IDLE_MS);
      if (behind.length === 0 && limit === "goals") break;
      const fetched = behind.length > 0 ? behind : active;
      const [results] = await Promise.all([
        this.#reader.fetch(this.metadata, fetched, { ...ROUND_LIMITS, signal }),
        appending,
      ]);
      const appends = results.flatMap((range, n) =>
        fetched[n]!.receive(range) ? { partition: fetched[n]!, range } : []
      );
      appending = forEachConcurrently(appends, 4 * CONCURRENCY, async (it) => {
        await it.partition.append(target, it.range);
        if (it.partition.state !== "copying") return;
        for (const { length } of it.range.batches) this.copiedBytes += length;
      });
    } while (!isDue());
    await appending;
  }

  /** Compares the records that have been copied since the last call. */
  async verify(onProgress: (done: number, total: number) => void) {
    const { clusters, positions, partitions } = this;
    const previous = partitions.flatMap(({ verdict }) => verdict ?? []);
    const rows = await verifyCopy(clusters, positions, {
      previous,
      onProgress,
    });
    for (const [n, row] of rows.entries()) partitions[n]!.verdict = row;
  }

  /** Reads the source's ends, and compares the tails of the unchecked partitions. */
  async #check(): Promise<void> {
    const { partitions, clusters } = this;
    const ends = await listEnds(clusters.source, this.metadata, partitions);
    const tails = new Map(partitions.map((p, n) => [p, p.observe(ends[n]!)]));
    const byTopic = [...Map.groupBy(partitions, ({ topic }) => topic)];
    const ranges = byTopic.map(([name, list]) => {
      const nextOffsets = list.map((partition) => tails.get(partition) ?? 0);
      const fromOffsets = nextOffsets.map((n) => Math.max(0, n - TAIL_OFFSETS));
      return { name, fromOffsets, nextOffsets };
    });
    const rows = await verifyCopy(clusters, ranges);
    for (const [n, partition] of partitions.entries()) {
      if (tails.get(partition) !== undefined) partition.confirm(rows[n]!);
    }
  }
}
