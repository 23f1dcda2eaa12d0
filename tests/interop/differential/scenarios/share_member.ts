/** The member of a share group that the scenarios for share groups (KIP-932) use. */
import assert from "node:assert/strict";
import { encodeBatch } from "../batches.ts";
import type { Message } from "../codec.ts";
import { type Connection, HANG_TIMEOUT_MS } from "../connection.ts";
import { mapLeaves } from "../normalize.ts";
import { listCodes, type SendOptions, type Session } from "../session.ts";
import { produceRequest } from "./requests.ts";

/** The acknowledgement types. */
export const [GAP, ACCEPT, RELEASE, REJECT, RENEW] = [0, 1, 2, 3, 4];

/** The fields of a ShareFetch request that expects no records. */
export const NO_WAIT = { maxWaitMs: 0 };

const groupId = "$g";

/** A member of the group "$g" that subscribes to "$t" and has its own connection. */
export class ShareMember implements Disposable {
  readonly memberId: string;
  readonly #connection: Connection;
  memberEpoch = 0;
  /** The epoch of the next request in the member's share session. */
  sessionEpoch = 0;
  readonly #session: Session;

  constructor(session: Session, memberId: string) {
    this.#session = session;
    this.memberId = memberId;
    this.#connection = session.connect();
    session.labelMember(memberId, memberId);
  }

  /**
   * Sends heartbeats until the member has `count` partitions, without comparing
   * them. Kafka assigns a partition only after it has initialized its state.
   */
  async awaitAssignment(count = 1): Promise<void> {
    const { memberId } = this;
    await this.#session.until("ShareGroupHeartbeat", {
      groupId,
      memberId,
      subscribedTopicNames: "$t",
    }, ({ memberEpoch, assignment }) => {
      this.memberEpoch = memberEpoch;
      return assignment?.topicPartitions[0]?.partitions.length === count;
    });
  }

  async heartbeat(name: string, fields = {}): Promise<void> {
    const { memberId, memberEpoch } = this;
    await this.#session.check("ShareGroupHeartbeat", name, {
      groupId,
      memberId,
      memberEpoch,
      subscribedTopicNames: memberEpoch > 0 ? null : "$t",
      ...fields,
    }, {
      adjust: (response) => {
        if (response.errorCode !== 0) return;
        this.memberEpoch = Math.max(0, response.memberEpoch);
        hideGroupEpochs(response);
      },
    });
  }

  /** Leaves the group, without comparing the response. */
  async leave(): Promise<void> {
    const { memberId } = this;
    this.memberEpoch = 0;
    await this.#session.send("ShareGroupHeartbeat", {
      groupId,
      memberId,
      memberEpoch: -1,
    });
  }

  /** Fetches from partition 0, and waits for records unless `fields` says otherwise. */
  fetch(name: string, fields = {}): Promise<Message> {
    return this.#check("ShareFetch", name, this.#fetchRequest(fields));
  }

  /** Opens new sessions until one delivers records. Kafka releases records in the background. */
  poll(name: string, fields = {}): Promise<Message> {
    this.sessionEpoch = 0;
    return this.#check(
      "ShareFetch",
      name,
      this.#fetchRequest({ maxWaitMs: 100, ...fields }),
      {
        isDone: (response) =>
          listCodes(response).length > 0 ||
          response.responses[0]?.partitions[0].acquiredRecords.length > 0,
      },
    );
  }

  acknowledge(name: string, fields = {}): Promise<Message> {
    return this.#check("ShareAcknowledge", name, {
      ...this.#sender,
      ...fields,
    });
  }

  /** Closes the connection. The next request opens another. */
  [Symbol.dispose](): void {
    this.#connection[Symbol.dispose]();
  }

  #fetchRequest(fields = {}): Message {
    return {
      ...this.#sender,
      maxWaitMs: HANG_TIMEOUT_MS / 6,
      minBytes: 1,
      maxRecords: 500,
      batchSize: 500,
      ...this.sessionEpoch === 0 ? partitions([0]) : {},
      ...fields,
    };
  }

  get #sender(): Message {
    const { memberId, sessionEpoch } = this;
    return { groupId, memberId, shareSessionEpoch: sessionEpoch };
  }

  async #check(
    api: string,
    name: string,
    request: Message,
    options: SendOptions = {},
  ): Promise<Message> {
    const response = await this.#session.check(api, name, request, {
      connection: this.#connection,
      adjust(response) {
        keepAcquired(response);
        if (request.shareSessionEpoch === 0) dropIdlePartitions(response);
      },
      ...options,
    });
    if (response.errorCode === 0) {
      this.sessionEpoch = request.shareSessionEpoch + 1;
    }
    return response;
  }
}

/** Returns the fields of a request that name partitions of a topic. */
export function partitions(
  indexes: readonly number[],
  topicId = "$t",
): Message {
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex }));
  return { topics: { topicId, partitions } };
}

/** Returns the fields of a request that acknowledge ranges of partition 0 of "$t". */
export function acknowledgements(
  ...ranges: (readonly [first: number, last: number, ...types: number[]])[]
): Message {
  const acknowledgementBatches = ranges.map((
    [firstOffset, lastOffset, ...acknowledgeTypes],
  ) => ({ firstOffset, lastOffset, acknowledgeTypes }));
  return { topics: { topicId: "$t", partitions: { acknowledgementBatches } } };
}

/** Creates "$t", and an empty share group "$g" that reads it from the start. */
export async function createShareGroup(
  session: Session,
  settings: Readonly<Record<string, string>> = {},
  partitionCount = 1,
): Promise<void> {
  await session.createTopic("$t", partitionCount);
  await session.configureGroup(groupId, {
    "share.auto.offset.reset": "earliest",
    ...settings,
  });
  await session.assignSynchronously(groupId, "share");
  using founder = new ShareMember(session, "z");
  await founder.awaitAssignment(partitionCount);
  await founder.leave();
}

/** Appends a batch of `count` records to a partition of "$t". */
export async function produce(
  session: Session,
  count: number,
  index = 0,
): Promise<void> {
  const records = encodeBatch(
    Array.from({ length: count }, (_, index) => ({ value: `v${index}` })),
  );
  const response = await session.send(
    "Produce",
    produceRequest("$t", { index, records }),
  );
  assert.deepEqual(listCodes(response), []);
}

/** Replaces the positive epochs of a response, which in Kafka depend on the timing of the initialization. */
export function hideGroupEpochs(response: Message): void {
  Object.assign(
    response,
    mapLeaves(
      response,
      (value, field) =>
        /^(member|group|assignment)Epoch$/.test(field) && value > 0
          ? "<set>"
          : value,
    ),
  );
}

/**
 * Reduces a ShareFetch response to what a client uses: the acquired records, and
 * the delivery count of each acquired offset, as "OFFSETxCOUNT".
 */
function keepAcquired({ responses }: Message): void {
  for (const data of responses.flatMap((topic: Message) => topic.partitions)) {
    // The normalizer would take Kafka's unset epoch, 0, for that of the topic.
    data.currentLeader = Object.values(data.currentLeader).join();
    if (data.acquiredRecords === undefined) continue;
    const counts = new Map<number, number>();
    for (const range of data.acquiredRecords) {
      for (let at = range.firstOffset; at <= range.lastOffset; at++) {
        assert(!counts.has(at), `Offset ${at} is acquired twice`);
        counts.set(at, range.deliveryCount);
      }
    }
    data.acquiredRecords = [...counts].map((pair) => pair.join("x")).join(" ");
    data.records = data.records?.filter(({ offset }: Message) =>
      counts.has(offset)
    );
  }
}

/** Removes the partitions without records or an error. Kafka omits those that it is still loading. */
function dropIdlePartitions(response: Message): void {
  response.responses = response.responses.filter((topic: Message) => {
    topic.partitions = topic.partitions.filter((data: Message) =>
      data.acquiredRecords !== "" || listCodes(data).length > 0
    );
    return topic.partitions.length > 0;
  });
}
