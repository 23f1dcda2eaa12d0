/** A row of the table of operations, and the cluster on which each row runs. */
import assert from "node:assert/strict";
import {
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { ALTER_SHARE_GROUP_OFFSETS } from "../../../../net/protocol/kafka/messages/share_groups.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { AccessCluster, type Subject } from "./cluster.ts";
import type { Requirement } from "./permissions.ts";
import { http, kafka, type Request, rpc } from "./requests.ts";

/** One use of an operation, and what the manual promises about it. */
export interface Operation {
  /** The request, which the subject "alice" sends. */
  readonly request: Request;
  /** A label that distinguishes this row from the others of its route. */
  readonly variant?: string;
  readonly needs: Requirement;
  /**
   * Who can serve the request. With "leader", it needs the current state or
   * changes it, so a deposed leader must not. With "any node", a node serves it
   * from what it has.
   */
  readonly servedBy: "leader" | "any node";
  /** The status of the first permitted request. Defaults to "OK". */
  readonly status?: string;
  /**
   * For a listing, which omits what the caller may not see instead of failing: the
   * text that only a permitted caller gets.
   */
  readonly lists?: string;
  /** The permissions, other than `needs`, that the manual does not promise to deny. */
  readonly mayAllow?: Requirement;
  /** A status that also counts as a denial. */
  readonly deniedStatus?: string;
  /** Data beyond the logs that the request needs. */
  readonly setup?: Setup;
}

/** Returns a row of the table. */
export function row(
  request: Request,
  needs: Requirement,
  servedBy: Operation["servedBy"],
  details: Partial<Operation> = {},
): Operation {
  return { request, needs, servedBy, ...details };
}

/** A function that adds data to a cluster. */
export type Setup = (cluster: AccessCluster) => Promise<void>;

/** The value of every record. No denied response may contain it. */
export const SECRET = "secret";
export const TEXT = { "content-type": "text/plain" };
/** The generation of the answer "orders-answer". */
export const GENERATION = "generation0123456789";

/** The owner of each resource with these names, in the log "orders". */
const OWNERS = [["own", "alice"], ["foreign", "bob"]] as const;

/** Starts a cluster with the stream "orders", which has three records. */
export async function startCluster(
  setup?: Setup,
  options?: { ageMaxMs: number },
): Promise<AccessCluster> {
  const cluster = await AccessCluster.start(options);
  await run(cluster, http("PUT", "/v1/stream/orders", TEXT));
  const records = Array(3).fill({ value: btoa(SECRET) });
  await run(cluster, rpc(Log.method.produce, { log: "orders", records }));
  // A cached state must not spare a caller the check of its permissions.
  await run(cluster, http("HEAD", "/v1/stream/orders"));
  await setup?.(cluster);
  await cluster.world.converge();
  return cluster;
}

/** Adds the compacted log "orders-keys", which has the key "k". */
export const withKey: Setup = async (cluster) => {
  const name = "orders-keys";
  const settings = { compaction: { enabled: true } };
  await run(cluster, rpc(Logs.method.create, { name, settings }));
  const record = { key: btoa("k"), value: btoa(SECRET) };
  await run(cluster, rpc(Log.method.produce, { log: name, record }));
};

/** Adds the schedule "report" to the topic "orders". */
export const withSchedule: Setup = async (cluster) => {
  const request = {
    topic: "orders",
    id: "report",
    schedule: { cron: "@yearly" },
  };
  await run(cluster, rpc(Queues.method.putSchedule, request));
};

/** Adds the topic "orders-topic", which has two partitions. */
export const withTopic: Setup = async (cluster) => {
  const topic = { name: "orders-topic", partitionCount: 2 };
  await run(cluster, rpc(Topics.method.create, topic));
};

/** Adds the logs "orders-topic" and "orders-topic/1", which are not a topic. */
export const withPartitionLogs: Setup = async (cluster) => {
  for (const name of ["orders-topic", "orders-topic/1"]) {
    await run(cluster, rpc(Logs.method.create, { name }));
  }
};

/** Adds the open answer "orders-answer", which has one chunk. */
export const withAnswer: Setup = async (cluster) => {
  const url = `/v1/stream/orders-answer:answer?generation=${GENERATION}`;
  await run(cluster, http("PUT", `${url}&writer-timeout-ms=0`));
  await run(cluster, http("POST", url, { body: SECRET }));
  await run(cluster, http("GET", url));
};

/** Adds the cursors "own" and "foreign". */
export const withCursors: Setup = async (cluster) => {
  for (const [name, owner] of OWNERS) {
    const request = rpc(Consumers.method.putCursor, { log: "orders", name });
    await run(cluster, request, owner);
  }
};

/** Adds the queues "own" and "foreign". In each, job 0 is dead and job 1 is open. */
export const withQueues: Setup = async (cluster) => {
  for (const [queue, owner] of OWNERS) {
    const options = { log: "orders", queue };
    await run(cluster, rpc(Queues.method.putQueue, { options }), owner);
    const jobs = { ...options, offsets: [0] };
    await run(cluster, rpc(Queues.method.discardJobs, jobs));
  }
};

/** Adds the consumer groups "own" and "foreign", with an offset and no members. */
export const withGroups: Setup = async (cluster) => {
  for (const [groupId, owner] of OWNERS) {
    const topics = [{ name: "orders", partitions: [{ committedOffset: 1 }] }];
    await run(cluster, kafka(OFFSET_COMMIT, { groupId, topics }), owner);
  }
};

/** Adds the share groups "own" and "foreign", with a queue and no members. */
export const withShareQueues: Setup = async (cluster) => {
  for (const [groupId, owner] of OWNERS) {
    const topics = [{ name: "orders", partitions: [{ startOffset: 1 }] }];
    await run(
      cluster,
      kafka(ALTER_SHARE_GROUP_OFFSETS, { groupId, topics }),
      owner,
    );
  }
};

/** The producer ID of each transactional ID of `withTransactionalIds`. */
export const PRODUCER_IDS = { own: 1n, foreign: 2n } as const;

/**
 * Adds `withGroups`, and the transactional IDs "own-id" and "foreign-id". Each has an
 * open transaction that includes "orders".
 */
export const withTransactionalIds: Setup = async (cluster) => {
  await withGroups(cluster);
  const { transactions, replica } = cluster.leader.group;
  const logIds = [replica.logs.findId("orders")];
  for (const [name, owner] of OWNERS) {
    const [id, producerId] = [`${name}-id`, PRODUCER_IDS[name]];
    for (
      const command of [
        {
          kind: "init",
          id,
          owner,
          timeoutMs: 60_000,
          newProducerId: producerId,
        },
        { kind: "add", id, producerId, epoch: 0, logIds },
      ]
    ) {
      const { status } = await cluster.settled(transactions.execute(command));
      assert.equal(status, "done");
    }
  }
};

/** Returns the fields of a request to join a group. */
export function toJoin(groupId: string) {
  return {
    groupId,
    sessionTimeoutMs: 600_000,
    rebalanceTimeoutMs: 1_000,
    protocolType: "test",
    protocols: [{ name: "range" }],
  };
}

/** Adds the consumer groups "own" and "foreign", each with the static member "i". */
export const withMembers: Setup = async (cluster) => {
  for (const [groupId, owner] of OWNERS) {
    const join = { ...toJoin(groupId), groupInstanceId: "i" };
    const joined = await run(cluster, kafka(JOIN_GROUP, join), owner);
    const { generationId, memberId } = JSON.parse(joined);
    const assignment = new TextEncoder().encode(SECRET);
    const assignments = [{ memberId, assignment }];
    const sync = { groupId, generationId, memberId, assignments };
    await run(cluster, kafka(SYNC_GROUP, sync), owner);
  }
};

/** Sends a request that must succeed to the leader, and returns the response. */
export async function run(
  cluster: AccessCluster,
  { route, forms: [form] }: Request,
  subject: Subject = "bob",
): Promise<string> {
  const { status, body } = await cluster.settled(
    form.send(cluster.leader, subject),
  );
  assert.equal(status, "OK", `${route}: ${body}`);
  return body;
}
