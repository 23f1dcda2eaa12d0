/** Kafka consumers: one that reads every log by itself, and the members of a group. */
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  HEARTBEAT,
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import { LIST_OFFSETS } from "../../../../net/protocol/kafka/messages/records.ts";
import { fail } from "../../world/fail.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import type { LogModel } from "../model/log_model.ts";
import type { Register } from "../model/register.ts";
import { decodeKafkaBatches } from "./kafka_batches.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";
import { splitBatches } from "../../../support/kafka_compression.ts";

const EARLIEST = -2;
const GROUP_ID = "billing";
/** The errors with which a coordinator tells a member to join again. */
const FENCING_ERRORS: readonly number[] = [
  KAFKA_ERROR.ILLEGAL_GENERATION,
  KAFKA_ERROR.UNKNOWN_MEMBER_ID,
  KAFKA_ERROR.REBALANCE_IN_PROGRESS,
];

/** Returns the fields of a request that reads each log from its offset. */
export function toFetchRequest(
  positions: readonly (readonly [LogModel, number])[],
  partitionMaxBytes = 400,
) {
  const byTopic = Map.groupBy(positions, ([log]) => log.topic);
  const topics = [...byTopic].map(([name, logs]) => ({
    name,
    partitions: logs.map(([{ partition: partitionIndex }, fetchOffset]) => (
      { partitionIndex, fetchOffset, partitionMaxBytes }
    )),
  }));
  return { maxWaitMs: 300, minBytes: 1, maxBytes: 1 << 20, topics };
}

/** A consumer without a group, which must receive every record of every log in order. */
export class KafkaReader implements Workload {
  readonly name = "the Kafka reader";
  readonly pauseMaxMs = 1_500;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  readonly #positions = new Map<LogModel, number>();

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine);
  }

  async step(): Promise<boolean> {
    const { model: { liveLogs }, machine: { world } } = this.#context;
    const goals = liveLogs.map(({ history }) => history.knownEnd);
    const positions = liveLogs.map((log) => [log, this.#getNext(log)] as const);
    const request = toFetchRequest(positions, world.isSafetyPhase ? 400 : 1e6);
    const response = await this.#session.fetch(request);
    for (const { name, partitions } of response?.topics ?? []) {
      for (const result of partitions) {
        const log =
          this.#context.model.getPartitions(name)[result.partitionIndex];
        await this.#handleResult(log, result);
      }
    }
    return liveLogs.every((log, n) => this.#getNext(log) >= goals[n]);
  }

  close(): void {
    this.#session.close();
  }

  #getNext(log: LogModel): number {
    return this.#positions.get(log) ?? 0;
  }

  async #handleResult(
    log: LogModel,
    { errorCode, records }: { errorCode: number; records: Uint8Array },
  ): Promise<void> {
    const { model, machine: { world } } = this.#context;
    world.countEvent(`kafka_fetch_${errorCode}`);
    model.kafkaFetchedBytes += records.length;
    if (errorCode === KAFKA_ERROR.OFFSET_OUT_OF_RANGE) {
      return await this.#reset(log);
    }
    if (errorCode !== KAFKA_ERROR.NONE) return this.#session.forgetLeader();
    if (splitBatches(records).some(({ codec }) => codec !== "none")) {
      world.countEvent("kafka_fetch_compressed");
    }
    for (const record of decodeKafkaBatches(records)) {
      const next = this.#getNext(log);
      if (record.offset !== next) {
        fail(`Kafka: ${log.name} continues at ${record.offset}, not ${next}`);
      }
      log.recordRead(record, this.name);
      this.#positions.set(log, next + 1);
    }
  }

  /** Continues at the oldest record, as with `auto.offset.reset=earliest`. */
  async #reset(log: LogModel): Promise<void> {
    if (log.deletion !== "none") return;
    // A consumer that is reset although its offset exists repeats or skips records.
    log.checkStart(this.#getNext(log) + 1, this.name);
    const partitions = [{ partitionIndex: log.partition, timestamp: EARLIEST }];
    const response = await this.#session.request(LIST_OFFSETS, 6, {
      topics: [{ name: log.topic, partitions }],
    });
    const result = response?.topics[0].partitions[0];
    if (result?.errorCode !== KAFKA_ERROR.NONE) return;
    log.checkStart(result.offset, this.name);
    this.#positions.set(log, result.offset);
  }
}

/**
 * A member of a group, which commits and fetches the offset of one partition. The
 * commit of an old generation must never replace that of a newer one. The group
 * simulator covers assignments and the other kinds of member.
 */
export class KafkaGroupMember implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 2_000;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  /** The committed offset and its metadata. */
  readonly #committed: Register;
  #memberId = "";
  #generationId: number | undefined;
  #commitCount = 0;

  constructor(context: WorkloadContext, committed: Register) {
    this.name = `the group member on ${context.machine.name}`;
    this.#context = context;
    this.#session = new KafkaSession(context.machine);
    this.#committed = committed;
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const [log] = model.getPartitions(MAIN_TOPIC);
    if (log === undefined) return false;
    const isMember = this.#generationId === undefined
      ? await this.#join()
      : await this.#heartbeat();
    if (!isMember) return false;
    // A long pause lets the session expire, so that the commit is a zombie's.
    if (machine.world.isSafetyPhase && machine.random.chance(0.1)) {
      await machine.pause(8_000);
    }
    return await this.#commit(log) && await this.#fetchOffset();
  }

  close(): void {
    this.#session.close();
  }

  get #claim() {
    const generationId = this.#generationId!;
    return { groupId: GROUP_ID, memberId: this.#memberId, generationId };
  }

  async #join(): Promise<boolean> {
    const joined = await this.#session.request(JOIN_GROUP, 3, {
      groupId: GROUP_ID,
      memberId: this.#memberId,
      sessionTimeoutMs: 4_000,
      rebalanceTimeoutMs: 3_000,
      protocolType: "simulated",
      protocols: [{ name: "all", metadata: new Uint8Array(1) }],
    });
    if (!this.#isSuccess(joined?.errorCode)) return false;
    const { memberId, generationId, members } = joined!;
    this.#memberId = memberId;
    const assignment = new Uint8Array(1);
    const synced = await this.#session.request(SYNC_GROUP, 3, {
      ...{ groupId: GROUP_ID, memberId, generationId },
      assignments: members.map(({ memberId }) => ({ memberId, assignment })),
    });
    if (!this.#isSuccess(synced?.errorCode)) return false;
    this.#context.machine.world.countEvent("kafka_joined");
    this.#generationId = generationId;
    return true;
  }

  async #heartbeat(): Promise<boolean> {
    const response = await this.#session.request(HEARTBEAT, 3, this.#claim);
    return this.#isSuccess(response?.errorCode);
  }

  async #commit({ history }: LogModel): Promise<boolean> {
    const { machine } = this.#context;
    const committedOffset = history.knownEnd;
    // It must differ from every value, since the erasure check searches the files.
    const metadata = `commit-${++this.#commitCount}-of-${machine.name}`;
    const write = this.#committed.beginWrite(
      `${committedOffset} ${metadata}`,
      this.#generationId,
    );
    const response = await this.#session.request(OFFSET_COMMIT, 8, {
      ...this.#claim,
      topics: [{
        name: MAIN_TOPIC,
        partitions: [{ committedOffset, metadata }],
      }],
    });
    const errorCode = response?.topics[0].partitions[0].errorCode;
    machine.addTrace(`got error ${errorCode} for the commit ${write.value}`);
    write.isRejected = FENCING_ERRORS.includes(errorCode!);
    if (write.isRejected) machine.world.countEvent("kafka_commit_fenced");
    if (!this.#isSuccess(errorCode)) return false;
    this.#committed.acknowledge(write);
    return true;
  }

  async #fetchOffset(): Promise<boolean> {
    const { nowMs, world } = this.#context.machine;
    const response = await this.#session.request(OFFSET_FETCH, 7, {
      groupId: GROUP_ID,
      topics: [{ name: MAIN_TOPIC, partitionIndexes: [0] }],
    });
    const result = response?.topics[0]?.partitions[0];
    if (!this.#isSuccess(response?.errorCode || result?.errorCode)) {
      return false;
    }
    const { committedOffset, metadata } = result!;
    this.#committed.checkRead(`${committedOffset} ${metadata ?? ""}`, nowMs);
    world.countEvent("kafka_offset_fetched");
    return true;
  }

  /** Reports whether a request has succeeded, and otherwise prepares the next attempt. */
  #isSuccess(errorCode: number | undefined): boolean {
    if (errorCode === KAFKA_ERROR.NONE) return true;
    if (errorCode === KAFKA_ERROR.UNKNOWN_MEMBER_ID) this.#memberId = "";
    if (FENCING_ERRORS.includes(errorCode!)) this.#generationId = undefined;
    else this.#session.forgetLeader();
    return false;
  }
}
