/** A member of a share group, which also produces the records of its topic. */
import { isProglogError } from "../../../../core/errors.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { SHARE_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/share_groups.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../../../net/protocol/kafka/messages/share_records.ts";
import { fail } from "../../world/fail.ts";
import { decodeKafkaBatches } from "./kafka_batches.ts";
import { KafkaSession } from "./kafka_session.ts";

const TOPIC = "shared";
const GROUP_ID = "packers";
const LOCK_MS = 15_000;
/** The part of a lock that is certain despite the skew of clocks. */
const CERTAIN_LOCK_MS = 0.9 * LOCK_MS;
const TIMEOUT_MS = 3_000;
const [ACCEPT, RELEASE, REJECT] = [1, 2, 3];

/** The workload. Each step produces, acquires some records, and acknowledges them. */
export class ShareMember {
  readonly name;
  readonly pauseMaxMs = 600;
  readonly #machine;
  readonly #model;
  readonly #session;
  #isPrepared = false;
  #topicId;
  /** The connection of the share session, and the epoch of its next request. */
  #connection;
  #epoch = 0;

  constructor({ machine }, model) {
    this.name = `the share member on ${machine.name}`;
    this.#machine = machine;
    this.#model = model;
    this.#session = new KafkaSession(machine, "root", TIMEOUT_MS);
  }

  async step() {
    const { world, nowMs } = this.#machine;
    try {
      this.#isPrepared ||= await this.#prepare();
      this.#topicId ??= await this.#join();
      if (this.#topicId === undefined) return false;
      if (world.isSafetyPhase) await this.#produce();
      const deliveries = await this.#fetch();
      if (deliveries?.length) await this.#acknowledge(deliveries);
      return deliveries?.length === 0 && !world.isSafetyPhase &&
        await this.#isFinished();
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.checkFailure("share_group", nowMs, error);
      return false;
    }
  }

  close() {
    this.#session.close();
  }

  async #prepare() {
    const { client } = this.#machine;
    const configs = { "retention.ms": "-1", "retention.bytes": "-1" };
    await client.topics.ensure(TOPIC, { configs });
    await client.groups.set(GROUP_ID, {
      "share.auto.offset.reset": "earliest",
      "share.record.lock.duration.ms": `${LOCK_MS}`,
    });
    return true;
  }

  /** Joins the group, and returns the ID of the assigned topic. */
  async #join() {
    const response = await this.#session.request(SHARE_GROUP_HEARTBEAT, 1, {
      groupId: GROUP_ID,
      memberId: this.#machine.name,
      subscribedTopicNames: [TOPIC],
    });
    if (response?.errorCode !== KAFKA_ERROR.NONE) this.#session.forgetLeader();
    return response?.assignment?.topicPartitions[0]?.topicId;
  }

  async #produce() {
    const { client, random } = this.#machine;
    const values = Array(1 + random.below(4)).fill("parcel");
    try {
      const { offset } = await client.produce(values, { log: TOPIC });
      values.forEach((_, index) => this.#model.produced.add(offset + index));
    } catch (error) {
      // The client does not retry an append without a producer ID, so any change of
      // leader can leave its outcome unknown.
      if (!isProglogError(error, "outcome_unknown")) throw error;
    }
  }

  /** Sends a request in the session. Resolves to undefined, and ends the session, if it fails. */
  async #send(api, { acknowledgementBatches = [], ...fields }) {
    if (this.#epoch === 0) this.#connection = await this.#session.connect();
    const response = this.#connection?.isClosed === false
      ? await this.#session.send(this.#connection, api, 2, {
        ...fields,
        groupId: GROUP_ID,
        memberId: this.#machine.name,
        shareSessionEpoch: this.#epoch++,
        topics: [{
          topicId: this.#topicId,
          partitions: [{ partitionIndex: 0, acknowledgementBatches }],
        }],
      })
      : undefined;
    const result = response?.responses[0]?.partitions[0] ?? {};
    const code = response && (response.errorCode || result.errorCode || 0);
    this.#machine.addTrace(`got error ${code} for ${api.name}`);
    if (
      code === KAFKA_ERROR.NONE || code === KAFKA_ERROR.INVALID_RECORD_STATE
    ) {
      return result;
    }
    this.#model.unansweredMs = this.#machine.nowMs;
    this.#epoch = 0;
    this.#session.forgetLeader();
    return undefined;
  }

  async #fetch() {
    const { name: member, nowMs: sentMs, random, world } = this.#machine;
    const result = await this.#send(SHARE_FETCH, {
      maxWaitMs: 300,
      maxBytes: 100_000,
      maxRecords: 1 + random.below(6),
      shareAcquireMode: random.below(2),
    });
    if (result === undefined) return undefined;
    const { acquiredRecords = [], records = new Uint8Array() } = result;
    const offsets = Array.from(decodeKafkaBatches(records), (it) => it.offset);
    const deliveries = [];
    for (const { firstOffset, lastOffset, deliveryCount } of acquiredRecords) {
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        // A client would acknowledge it as a gap.
        if (!offsets.includes(offset)) {
          fail(`Share group: offset ${offset} was acquired without its record`);
        }
        const delivery = {
          ...{ offset, member, count: deliveryCount, sentMs },
          receivedMs: this.#machine.nowMs,
          lockedUntilMs: sentMs + CERTAIN_LOCK_MS,
        };
        this.#model.deliver(delivery);
        deliveries.push(delivery);
        world.countEvent(deliveryCount > 1 ? "share_repeat" : "share_delivery");
      }
    }
    return deliveries;
  }

  async #acknowledge(deliveries) {
    const { random, world } = this.#machine;
    if (world.isSafetyPhase) await this.#machine.pause(1_500);
    const acknowledgementBatches = deliveries.map((delivery) => {
      const { offset } = delivery;
      const type = world.isSafetyPhase
        ? random.pick([ACCEPT, ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT])
        : ACCEPT;
      delivery.lockedUntilMs = 0;
      if (type === ACCEPT) this.#model.accepted.add(offset);
      return {
        firstOffset: offset,
        lastOffset: offset,
        acknowledgeTypes: [type],
      };
    });
    const result = await this.#send(SHARE_ACKNOWLEDGE, {
      acknowledgementBatches,
    });
    if (result === undefined) return;
    for (const delivery of deliveries) this.#model.checkExclusive(delivery);
    if (result.errorCode !== KAFKA_ERROR.NONE) return;
    for (const { firstOffset, acknowledgeTypes } of acknowledgementBatches) {
      if (acknowledgeTypes[0] === RELEASE) continue;
      this.#model.confirm(firstOffset, this.#machine.nowMs);
      world.countEvent("share_confirmed");
    }
  }

  /** Reports whether the queue has no open job, and then checks the fate of every record. */
  async #isFinished() {
    const { client } = this.#machine;
    const producedCount = this.#model.produced.size;
    const [queue] = await Array.fromAsync(client.queues.list({ log: TOPIC }));
    if (queue?.open !== 0 || queue.unwrittenLetters) return false;
    const dead = client.queues.jobs({
      log: TOPIC,
      queue: `kafka/${GROUP_ID}`,
      state: "dead",
    });
    const deadOffsets = await Array.fromAsync(dead, ({ offset }) => offset);
    // The other member may have produced a record after the listing.
    if (producedCount !== this.#model.produced.size) return false;
    this.#model.checkFinished(new Set(deadOffsets));
    return true;
  }
}
