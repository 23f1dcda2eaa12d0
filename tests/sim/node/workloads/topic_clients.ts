/**
 * Users of `client.topic()`: a writer, two kinds of reader, and subscribers. They
 * check safety during the faults, and must succeed after them.
 */
import {
  isProglogError,
  outcomeOf,
  type ProglogError,
} from "../../../../core/errors.ts";
import type { TopicAccepted, TopicRecord } from "../../../../net/client/mod.ts";
import { fail } from "../../world/fail.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import { KEYS, type TopicWrite } from "../model/topic_write.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const text = new TextDecoder();

/** Returns a random topic other than the default log, which may be a deleted one. */
function pickTopic({ machine, model }: WorkloadContext): string | undefined {
  const { topic } = model.pickLog(machine.random);
  if (topic !== "default") return topic;
  return model.getPartitions(MAIN_TOPIC).length > 0 ? MAIN_TOPIC : undefined;
}

/** Checks the error of a call on a topic, and returns it. Rethrows a violation. */
function checkError(
  { machine, model }: WorkloadContext,
  { topic, client, error }: { topic: string; client: string; error: unknown },
): ProglogError {
  if (!isProglogError(error)) throw error;
  const { code, details, message } = error;
  machine.addTrace(`${client} failed on ${topic}: ${message}`);
  machine.world.countEvent(`topic_client_${code}`);
  if (code === "not_found") model.getPartition(topic, 0).checkMissing(client);
  if (code !== "offset_out_of_range") return error;
  // These clients use only offsets that they have read, so the only valid cause is
  // the deletion of unread records from a partition.
  const { partition, lowest_offset: start } = details;
  if (partition === undefined || start === undefined) {
    fail(`Topics: ${client} failed: ${message}`);
  }
  model.getPartition(topic, Number(partition)).checkStart(
    Number(start),
    client,
  );
  return error;
}

/** A client that sends a series of batches through a producer, or one without. */
export class TopicWriter implements Workload {
  readonly name = "the topic writer";
  readonly pauseMaxMs = 1_500;
  readonly #context: WorkloadContext;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const { random } = machine;
    const topic = pickTopic(this.#context);
    if (topic === undefined) return false;
    const handle = machine.client.topic(topic);
    const producer = random.chance(0.7) ? handle.producer() : undefined;
    const lastOffsets = new Map<number, number>();
    const results: Promise<boolean>[] = [];
    for (let left = producer ? 1 + random.below(4) : 1; left > 0; left--) {
      const writes = Array.from(
        { length: 1 + random.below(3) },
        () => model.beginTopicWrite(topic, random.pick([...KEYS, ""])),
      );
      const batch = writes.map(({ key, value }) => ({ key, value }));
      const sent = producer?.send(batch) ?? handle.produce(batch);
      results.push(this.#check(sent, { topic, writes, lastOffsets }));
      if (random.chance(0.5)) await machine.pause(300);
    }
    return (await Promise.all(results)).every(Boolean);
  }

  async #check(
    sent: Promise<TopicAccepted>,
    { topic, writes, lastOffsets }: {
      readonly topic: string;
      readonly writes: readonly TopicWrite[];
      /** The last offset that the same producer got in each partition. */
      readonly lastOffsets: Map<number, number>;
    },
  ): Promise<boolean> {
    const { world } = this.#context.machine;
    const result = await sent.catch((error) => ({ error }));
    world.check(() => {
      if ("error" in result) {
        const failure = { topic, client: this.name, error: result.error };
        if (outcomeOf(checkError(this.#context, failure)) === "unknown") return;
        for (const write of writes) write.reject();
        return;
      }
      for (const [index, write] of writes.entries()) {
        const { partition, offset } = result.offsets[index];
        write.acknowledge({ partition, offset });
        if (offset <= (lastOffsets.get(partition) ?? -1)) {
          fail(`Order: ${write.value} overtook an earlier record`);
        }
        lastOffsets.set(partition, offset);
      }
      world.countEvent("topic_client_acknowledged");
    });
    return !("error" in result);
  }
}

/** The records that one iteration over a topic has received. */
class ReadProgress {
  /** The offset after the last record of each partition. */
  readonly ends = new Map<number, number>();
  readonly #context: WorkloadContext;
  readonly #topic: string;
  readonly #reader: string;

  constructor(context: WorkloadContext, topic: string, reader: string) {
    this.#context = context;
    this.#topic = topic;
    this.#reader = reader;
  }

  /** Checks that a record follows the previous one, or is the oldest of its partition. */
  add({ partition, offset, value }: TopicRecord): void {
    const log = this.#context.model.getPartition(this.#topic, partition);
    const end = this.ends.get(partition);
    if (end === undefined) log.checkStart(offset, this.#reader);
    else if (offset !== end) {
      fail(`Topics: ${log.name} continues at ${offset}, not ${end}`);
    }
    log.recordRead({ offset, value: text.decode(value) }, this.#reader);
    this.ends.set(partition, offset + 1);
  }
}

/** A client that reads a whole topic, and must get every record that was known before. */
export class TopicReader implements Workload {
  readonly name = "the topic reader";
  readonly pauseMaxMs = 2_500;
  readonly #context: WorkloadContext;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const topic = pickTopic(this.#context);
    if (topic === undefined) return false;
    const logs = model.getPartitions(topic);
    const knownEnds = logs.map(({ history }) => history.knownEnd);
    const wasDeleted = logs[0].deletion === "acknowledged";
    const progress = new ReadProgress(this.#context, topic, this.name);
    try {
      const records = machine.client.topic(topic)
        .records({ consistency: "linearizable" });
      for await (const record of records) progress.add(record);
    } catch (error) {
      checkError(this.#context, { topic, client: this.name, error });
      return false;
    }
    if (wasDeleted) fail(`Deletion: topic ${topic} was read`);
    for (const [partition, log] of logs.entries()) {
      const end = progress.ends.get(partition);
      if (end === undefined) log.checkStart(knownEnds[partition], this.name);
      else if (end < knownEnds[partition]) {
        fail(`Stale read: ${log.name} ends at ${end} for ${this.name}`);
      }
    }
    machine.world.countEvent("topic_client_read");
    return true;
  }
}

/** Keeps an endless iteration over the main topic running, and restarts it after errors. */
class MainTopicLoop {
  readonly #context: WorkloadContext;
  readonly #client: string;
  readonly #stop = new AbortController();
  #running: Promise<void> | undefined;

  constructor(context: WorkloadContext, client: string) {
    this.#context = context;
    this.#client = client;
  }

  /**
   * Starts `iterate` unless it is running. Reports whether `ends` covers every
   * known record that cannot have been deleted.
   */
  step(
    iterate: (signal: AbortSignal) => Promise<void>,
    ends: ReadonlyMap<number, number>,
  ): boolean {
    const { machine, model } = this.#context;
    const logs = model.getPartitions(MAIN_TOPIC);
    if (logs.length === 0) return false;
    this.#running ??= machine.run(async () => {
      await iterate(this.#stop.signal).catch((error) => {
        const failure = { topic: MAIN_TOPIC, client: this.#client, error };
        checkError(this.#context, failure);
      });
      this.#running = undefined;
    });
    return logs.every(({ partition, history: { knownEnd, deletions } }) =>
      Math.max(ends.get(partition) ?? 0, deletions.permittedStart) >= knownEnd
    );
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }
}

/** A client that follows the main topic, also into the partitions that are added. */
export class TopicFollower implements Workload {
  readonly name = "the topic follower";
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #loop: MainTopicLoop;
  #ends: ReadonlyMap<number, number> = new Map();

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#loop = new MainTopicLoop(context, this.name);
  }

  step(): Promise<boolean> {
    const follow = (signal: AbortSignal) => this.#follow(signal);
    return Promise.resolve(this.#loop.step(follow, this.#ends));
  }

  close(): Promise<void> {
    return this.#loop.close();
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, world } = this.#context.machine;
    const progress = new ReadProgress(this.#context, MAIN_TOPIC, this.name);
    this.#ends = progress.ends;
    const records = client.topic(MAIN_TOPIC).records({ follow: true, signal });
    for await (const record of records) {
      progress.add(record);
      world.countEvent("topic_client_followed");
    }
  }
}

/** The progress of all subscribers in the main topic, by partition. */
export class TopicCursorModel {
  /** The offset after the last record that a subscriber has processed. */
  readonly processedEnds = new Map<number, number>();
  /** The offset whose commit was confirmed. */
  readonly committedEnds = new Map<number, number>();
}

/**
 * One of two subscribers that compete for a cursor. Together they must skip no
 * record, and a new subscription must repeat none whose commit was confirmed.
 */
export class TopicSubscriber implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #cursor: TopicCursorModel;
  readonly #loop: MainTopicLoop;

  constructor(context: WorkloadContext, cursor: TopicCursorModel) {
    this.name = `the topic subscriber on ${context.machine.name}`;
    this.#context = context;
    this.#cursor = cursor;
    this.#loop = new MainTopicLoop(context, this.name);
  }

  step(): Promise<boolean> {
    const subscribe = (signal: AbortSignal) => this.#subscribe(signal);
    const { processedEnds } = this.#cursor;
    return Promise.resolve(this.#loop.step(subscribe, processedEnds));
  }

  close(): Promise<void> {
    return this.#loop.close();
  }

  async #subscribe(signal: AbortSignal): Promise<void> {
    const { machine: { client, random, world }, model } = this.#context;
    const { processedEnds, committedEnds } = this.#cursor;
    const floors = new Map(committedEnds);
    const subscription = client.topic(MAIN_TOPIC)
      .subscribe({ cursor: "whole", leaseMs: 3_000, signal });
    for await (const { partition, offset, value, ack } of subscription) {
      const log = model.getPartition(MAIN_TOPIC, partition);
      log.recordRead({ offset, value: text.decode(value) }, this.name);
      if (offset > (processedEnds.get(partition) ?? 0)) {
        log.checkStart(offset, this.name);
      }
      if (offset < (floors.get(partition) ?? 0)) {
        fail(`Cursor: offset ${offset} of ${log.name} was already committed`);
      }
      raise(processedEnds, { partition, end: offset + 1 });
      ack();
      world.countEvent("topic_client_processed");
      if (!world.isSafetyPhase || !random.chance(0.3)) continue;
      await subscription.flush();
      raise(committedEnds, { partition, end: offset + 1 });
      if (random.chance(0.3)) return;
    }
  }
}

function raise(
  ends: Map<number, number>,
  { partition, end }: { readonly partition: number; readonly end: number },
): void {
  ends.set(partition, Math.max(ends.get(partition) ?? 0, end));
}
