/**
 * The row that measures how long a large group with the consumer protocol (KIP-848)
 * takes to settle. Like Kafka's clients, each member has its own connection, follows
 * the broker's heartbeat interval, and acknowledges a new assignment at once.
 */
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import { FIND_COORDINATOR } from "../../../net/protocol/kafka/messages/cluster.ts";
import { HeartbeatMember } from "../../support/heartbeat_member.ts";
import { median } from "../results.ts";
import {
  compareValues,
  formatNumber,
  type RowContext,
  timeSeconds,
} from "../storage/row.ts";
import { type Broker, connect, startProglog, Topic } from "./brokers.ts";

const MEMBER_COUNT = 500;
const PARTITIONS_PER_MEMBER = 4;
const ROUND_COUNT = 3;
const POLL_MS = 20;
const RETRY_MS = 100;
const SETTLE_TIMEOUT_MS = 120_000;
const RETRIABLE_ERRORS: readonly number[] = [
  KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_COORDINATOR,
];

/** Compares the median times from the first join until each member owns its share. */
export async function measureRebalance(
  { workspace, scale, report }: RowContext,
  kafka: Broker,
): Promise<void> {
  const { broker: proglog } = await startProglog(workspace);
  const count = Math.ceil(MEMBER_COUNT * scale);
  const partitions = count * PARTITIONS_PER_MEMBER;
  await using ourTopic = await Topic.create(proglog, { partitions });
  await using theirTopic = await Topic.create(kafka, { partitions });
  const [ours, theirs]: number[][] = [[], []];
  for (let round = 0; round < ROUND_COUNT; round++) {
    ours.push(await settleGroup(proglog, ourTopic.name, count));
    theirs.push(await settleGroup(kafka, theirTopic.name, count));
  }
  report({
    work: `${count} members settle on ${formatNumber(partitions)} partitions`,
    ...compareValues([median(ours), median(theirs)], "s"),
    goal: ["at most", 1],
    note: [ours, theirs].map((all) => all.map(formatNumber).join(", ")).join(
      " against ",
    ),
  });
}

/** Starts all members of a new group at once, and returns the seconds until it settles. */
async function settleGroup(
  broker: Broker,
  topic: string,
  count: number,
): Promise<number> {
  await using stack = new AsyncDisposableStack();
  const groupId = `${topic}-${crypto.randomUUID()}`;
  const members: HeartbeatMember[] = [];
  while (members.length < count) {
    const connection = stack.use(await connect(broker));
    // The first such request makes Kafka create its offsets topic.
    await connection.request(FIND_COORDINATOR, 2, { key: groupId });
    members.push(
      new HeartbeatMember(connection, {
        groupId,
        memberId: crypto.randomUUID(),
        subscribedTopicNames: [topic],
      }),
    );
  }
  const stop = Promise.withResolvers<"stop">();
  const [seconds] = await Promise.all([
    timeSeconds(() => untilSettled(members)).finally(() =>
      stop.resolve("stop")
    ),
    ...members.map((member) => runMember(member, stop.promise)),
  ]);
  return seconds;
}

async function untilSettled(
  members: readonly HeartbeatMember[],
): Promise<void> {
  const deadlineMs = performance.now() + SETTLE_TIMEOUT_MS;
  while (members.some(({ owned }) => owned.length !== PARTITIONS_PER_MEMBER)) {
    assert.ok(performance.now() < deadlineMs, "The group did not settle");
    await setTimeout(POLL_MS);
  }
  const owned = members.flatMap(({ owned }) => owned);
  assert.equal(new Set(owned).size, owned.length, "A partition has two owners");
}

async function runMember(
  member: HeartbeatMember,
  stopped: Promise<"stop">,
): Promise<void> {
  let delayMs: number;
  do {
    const before = member.owned.join();
    const { errorCode, errorMessage, heartbeatIntervalMs } = await member
      .heartbeat();
    if (errorCode === KAFKA_ERROR.NONE) {
      delayMs = member.owned.join() === before ? heartbeatIntervalMs : 0;
    } else {
      assert.ok(
        RETRIABLE_ERRORS.includes(errorCode),
        `Error ${errorCode}: ${errorMessage}`,
      );
      delayMs = RETRY_MS;
    }
  } while (await Promise.race([stopped, setTimeout(delayMs)]) !== "stop");
  await member.heartbeat({ memberEpoch: -1 });
}
