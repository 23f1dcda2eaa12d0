/**
 * The model of a job topic that is backed up, deleted and restored. It holds only what
 * the clients sent and were told. The value of each record is a unique name.
 */
import assert from "node:assert/strict";
import { partitionLogName } from "../../../../core/cluster/topics/topic_rules.ts";

/** The name of the topic. */
export const TOPIC = "mail";
/** The names of its partitions. */
export const LOGS = [0, 1, 2].map((n) => partitionLogName(TOPIC, n));
/** The name of the subscribers' cursor in each partition. */
export const CURSOR = "audit";

/** The state of a job in the backup. */
export type JobState = "done" | "dead" | "open";

/** The expected records, job runs and deliveries of the restored topic. */
export class RestoreModel {
  /** The jobs in the backup, by name. */
  readonly jobs = new Map<string, JobState>();
  /** The records of each partition, as they were read before the backup. */
  readonly original: string[][] = [];
  /** The position of the cursor in each partition at the time of the backup. */
  readonly positions: number[] = [];
  /** The records that were sent after the deletion, and may have been appended. */
  readonly sent = new Set<string>();
  /** The acknowledged records, each with its position if the response had one. */
  readonly acknowledged = new Map<
    string,
    { partition: number; offset: number } | undefined
  >();
  /** The jobs that have run since the deletion. */
  readonly #ran = new Set<string>();
  /** The records that the subscribers have received, by partition and offset. */
  readonly #received = LOGS.map(() => new Map<number, string>());

  /** Checks and records that a worker has received a job. */
  recordRun(name: string): void {
    const state = this.jobs.get(name);
    assert.ok(
      state === "open" || this.sent.has(name),
      `Job ${name} ran, although it was ${state ?? "never added"}`,
    );
    this.#ran.add(name);
  }

  /** Checks and records that a subscriber has received a record. */
  recordDelivery(
    { partition, offset }: { partition: number; offset: number },
    name: string,
  ): void {
    const position = this.positions[partition];
    const received = this.#received[partition];
    assert.ok(
      offset >= position && offset <= position + received.size,
      `The subscriber of ${
        LOGS[partition]
      } got offset ${offset} after ${received.size} records from position ${position}`,
    );
    assert.equal(received.get(offset) ?? name, name);
    received.set(offset, name);
  }

  /** Checks the records of all partitions, each indexed by its offset. */
  checkRecords(partitions: readonly string[][]): void {
    const added = partitions.flatMap((names, partition) => {
      const original = this.original[partition];
      assert.deepEqual(names.slice(0, original.length), original);
      return names.slice(original.length);
    });
    assert.deepEqual(added, [...new Set(added)], "A record was appended twice");
    assert.deepEqual(added.filter((name) => !this.sent.has(name)), []);
    for (const [name, at] of this.acknowledged) {
      assert.ok(added.includes(name), `The acknowledged ${name} is missing`);
      if (at) assert.equal(partitions[at.partition][at.offset], name);
    }
  }

  /** Returns the records that the workers or the subscribers have yet to receive. */
  listPending(partitions: readonly string[][]): string[] {
    const jobs = partitions.flat().filter((name) =>
      (this.jobs.get(name) ?? "open") === "open" && !this.#ran.has(name)
    );
    const records = partitions.flatMap((names, partition) =>
      names.filter((name, offset) =>
        offset >= this.positions[partition] &&
        this.#received[partition].get(offset) !== name
      )
    );
    return [
      ...jobs.map((name) => `job ${name}`),
      ...records.map((name) => `record ${name}`),
    ];
  }
}
