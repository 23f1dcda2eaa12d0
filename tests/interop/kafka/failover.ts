/**
 * The failover scenario: on three nodes with TLS, an idempotent producer writes
 * keyed records to 12 partitions and a group of three reads them, while leaders
 * and a consumer are killed. The checker computes each partition's records from
 * the generator and the partitioner, not from anything that a node reports.
 */
import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { until, type Workspace } from "../../e2e/support/process.ts";
import { KafkaCluster } from "./cluster.ts";
import { keyOf, LoadProcess, readLines, runLoad, valueOf } from "./load.ts";
import { assertRecordAge } from "./record_age.ts";

const TOPIC = "orders";
const GROUP = "billing";
const PARTITION_COUNT = 12;
const MEMBER_COUNT = 3;
const HANG_TIMEOUT_MS = 90_000;

/** The size of the scenario. */
export interface FailoverOptions {
  readonly recordCount: number;
  /** The highest rate of the producer, in records per second. */
  readonly rate: number;
  /** The processes to kill, in order. Each kill has an equal share of the records. */
  readonly kills: readonly ("leader" | "consumer")[];
}

/** The clients' observations in a scenario that passed its checks. */
export interface FailoverResult {
  /** The longest time without an acknowledgement, for each killed leader. */
  readonly pausesMs: readonly number[];
  /** The number of assignments that members received after leaders were killed. */
  readonly reassignmentCount: number;
  /** The number of records that the group read again. */
  readonly rereadCount: number;
}

/** Runs the scenario. Throws if a record is lost, duplicated, reordered or late. */
export async function runFailover(
  workspace: Workspace,
  { recordCount, rate, kills }: FailoverOptions,
): Promise<FailoverResult> {
  const cluster = await KafkaCluster.start(workspace, 3);
  const args = { settings: cluster.withCertificate(), topic: TOPIC };
  await runLoad("create", { ...args, partitions: PARTITION_COUNT });
  const checker = new Checker(recordCount);
  await using clients = new Clients(cluster, checker, rate);
  await clients.untilBalanced();
  const pausesMs: number[] = [];
  let reassignmentCount = 0;
  for (const [index, victim] of kills.entries()) {
    const countAt = (share: number) =>
      Math.round(recordCount * (index + share) / kills.length);
    const assignmentsBefore = clients.assignmentCount;
    // The second half is held back, so that the kill cannot come too late.
    await clients.allow(countAt(0.5));
    await clients.untilAcknowledged(countAt(0.25));
    if (victim === "consumer") {
      await clients.allow(countAt(1));
      await clients.killMember();
      await clients.untilRead(countAt(1));
    } else {
      pausesMs.push(await killLeader(cluster, clients, countAt(1)));
      reassignmentCount += clients.assignmentCount - assignmentsBefore;
    }
  }
  await clients.untilCommitted();
  await clients.finish();
  await verifyLogs(cluster, checker);
  return { pausesMs, reassignmentCount, rereadCount: checker.rereadCount };
}

/**
 * Kills the leader, and restarts it when the group has read `count` records.
 * Returns the producer's longest pause in milliseconds.
 */
async function killLeader(
  { nodes }: KafkaCluster,
  clients: Clients,
  count: number,
): Promise<number> {
  const leader = await nodes.leader();
  clients.pauseMs = clients.recordAgeMs = 0;
  await Promise.all([
    nodes.agent(leader).stop("SIGKILL"),
    clients.allow(count),
  ]);
  await clients.untilAcknowledged(count);
  const { pauseMs } = clients;
  await clients.untilRead(count);
  assertRecordAge(clients.recordAgeMs, `the kill of ${leader}`);
  await nodes.launch(leader);
  await nodes.untilFollows(leader, nodes.others(leader));
  return pauseMs;
}

/** Checks that `proglog consume` prints exactly the records of each partition. */
async function verifyLogs({ nodes }: KafkaCluster, checker: Checker) {
  for (const [partition, { length }] of checker.partitions.entries()) {
    const child = nodes.workspace.spawn([
      "consume",
      `--log=${logOf(partition)}`,
      "--consistency=linearizable",
      "--format=%o %k %v\\n",
      ...nodes.addresses,
    ]);
    let offset = 0;
    const [{ success }, stderr] = await Promise.all([
      child.status,
      new Response(child.stderr).text(),
      readLines(
        child.stdout,
        (line) => assert.equal(line, checker.lineAt(partition, offset++)),
      ),
    ]);
    assert.ok(success, stderr);
    assert.equal(offset, length, `the length of partition ${partition}`);
  }
}

function logOf(partition: number): string {
  return partition === 0 ? TOPIC : `${TOPIC}/${partition}`;
}

/** The expected contents of the partitions, and the group's progress in them. */
class Checker {
  /** The sequence numbers of each partition's records, by offset. */
  readonly partitions: number[][] = Array.from(
    { length: PARTITION_COUNT },
    () => [],
  );
  /** The number of distinct records that the group has read. */
  readCount = 0;
  rereadCount = 0;
  /** The first offset of each partition that no member has read. */
  readonly #unreadOffsets: number[] = new Array(PARTITION_COUNT).fill(0);

  constructor(recordCount: number) {
    for (let number = 0; number < recordCount; number++) {
      // This is librdkafka's partitioner "consistent".
      this.partitions[crc32(keyOf(number)) % PARTITION_COUNT]!.push(number);
    }
  }

  /** Returns the expected record as "OFFSET KEY VALUE". */
  lineAt(partition: number, offset: number): string {
    const number = this.partitions[partition]?.[offset];
    if (number === undefined) {
      assert.fail(`Partition ${partition} has an extra record at ${offset}`);
    }
    return `${offset} ${keyOf(number)} ${valueOf(number)}`;
  }

  /**
   * Checks a record that a member has read, and reports whether it is new. A repetition
   * is allowed, a gap is not.
   */
  read([partitionText, ...fields]: readonly string[]): boolean {
    const [partition, offset] = [Number(partitionText), Number(fields[0])];
    assert.equal(fields.join(" "), this.lineAt(partition, offset));
    const unread = this.#unreadOffsets[partition]!;
    if (offset > unread) {
      assert.fail(`The group skipped ${unread} in partition ${partition}`);
    }
    if (offset < unread) {
      this.rereadCount++;
      return false;
    }
    this.#unreadOffsets[partition]!++;
    this.readCount++;
    return true;
  }
}

/** The producer and the members of the group. */
class Clients implements AsyncDisposable {
  /** The number of assignments that all members have received. */
  assignmentCount = 0;
  /** The producer's longest wait for an acknowledgement since this was reset. */
  pauseMs = 0;
  /** The longest time from an acknowledgement to a first delivery since this was reset. */
  recordAgeMs = 0;
  /** The time at which the count of acknowledgements passed each sequence number. */
  readonly #acknowledgedTimesMs: number[] = [];
  readonly #cluster: KafkaCluster;
  readonly #checker: Checker;
  readonly #producer: LoadProcess;
  readonly #members: LoadProcess[];
  readonly #assignedCounts: number[] = new Array(MEMBER_COUNT).fill(0);

  constructor(cluster: KafkaCluster, checker: Checker, rate: number) {
    this.#cluster = cluster;
    this.#checker = checker;
    const settings = cluster.withCertificate();
    const args = { settings, topic: TOPIC };
    this.#producer = new LoadProcess("produce", { ...args, rate }, (words) => {
      const timesMs = this.#acknowledgedTimesMs;
      const nowMs = performance.now();
      while (timesMs.length < Number(words[1])) timesMs.push(nowMs);
      this.pauseMs = Math.max(this.pauseMs, Number(words[2]));
    });
    this.#members = this.#assignedCounts.map((_, index) =>
      new LoadProcess(
        "member",
        { ...args, group: GROUP },
        ([kind, ...rest]) => {
          if (kind === "record") return this.#receiveRecord(rest);
          this.#assignedCounts[index] = rest.length;
          if (rest.length > 0) this.assignmentCount++;
        },
      )
    );
  }

  /** Lets the producer write up to a total of `count` records. */
  allow(count: number): Promise<void> {
    return this.#producer.send(`${count}`);
  }

  /** Kills a member, which therefore does not leave the group. */
  killMember(): Promise<void> {
    return this.#members.pop()!.kill();
  }

  untilBalanced(): Promise<void> {
    const share = PARTITION_COUNT / MEMBER_COUNT;
    return this.#until(
      `each member has ${share} partitions`,
      () => this.#assignedCounts.every((count) => count === share),
    );
  }

  untilAcknowledged(count: number): Promise<void> {
    return this.#until(
      `${count} records are acknowledged`,
      () => this.#acknowledgedTimesMs.length >= count,
    );
  }

  untilRead(count: number): Promise<void> {
    return this.#until(
      `the group has read ${count} records`,
      () => this.#checker.readCount >= count,
    );
  }

  /** Waits until the group's cursors are at the ends of the partitions. */
  async untilCommitted(): Promise<void> {
    await using client = clusterClient(this.#cluster.nodes);
    for (const [partition, { length }] of this.#checker.partitions.entries()) {
      const log = logOf(partition);
      await this.#until(`the group has committed ${log}`, async () => {
        const cursors = await Array.fromAsync(client.cursors.list({ log }));
        return cursors.some(({ cursor, nextOffset }) =>
          cursor === `kafka/${GROUP}` && nextOffset === length
        );
      });
    }
  }

  /** Stops all clients, which must exit without an error. */
  async finish(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.finish()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.kill()));
  }

  #receiveRecord(words: readonly string[]): void {
    if (!this.#checker.read(words)) return;
    const [partition, offset] = words.map(Number);
    const number = this.#checker.partitions[partition]![offset]!;
    const nowMs = performance.now();
    const ageMs = nowMs - (this.#acknowledgedTimesMs[number] ?? nowMs);
    this.recordAgeMs = Math.max(this.recordAgeMs, ageMs);
  }

  get #processes(): LoadProcess[] {
    return [this.#producer, ...this.#members];
  }

  #until(what: string, condition: () => boolean | Promise<boolean>) {
    return until(what, () => {
      for (const process of this.#processes) process.assertHealthy();
      return condition();
    }, HANG_TIMEOUT_MS);
  }
}
