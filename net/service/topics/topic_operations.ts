/** The operations that manage topics, and the permissions that they need. */
import type { Action } from "../../../core/actions.ts";
import type { RetentionLimits } from "../../../core/cluster/retention/retention.ts";
import type { Scheduler } from "../../../core/env.ts";
import * as api from "../../rpc/gen/proglog/v1/topics_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { authorizeAny, VIEW_ACTIONS } from "../logs/log_access.ts";
import { ANY_LOG } from "../node.ts";
import type { Call } from "../types.ts";
import { LargeChanges } from "./large_changes.ts";
import {
  adoptTopic,
  checkTopicName,
  type ConfigureRequest,
  configureTopic,
  createTopic,
  deleteTopic,
  growTopic,
  type TopicInfo,
} from "./topic_changes.ts";
import { inspectTopic, listTopics } from "./topic_listing.ts";
import {
  type LookupResult,
  TopicLookup,
  type TopicRef,
} from "./topic_lookup.ts";
import { type ProglogError } from "../../../core/errors.ts";

type TopicOperation<Request> = UnaryOperation<Plain<Request>, TopicInfo>;

/** The operations on topics. Those that return one topic run on the leader. */
export interface TopicOperations {
  readonly create: TopicOperation<api.CreateTopicRequest>;
  readonly describe: UnaryOperation<Plain<api.DescribeTopicRequest>, TopicInfo>;
  /** Lists one page of topics with their totals, on the leader. */
  readonly listPage: ApiOperation<
    api.ListTopicsRequest,
    api.ListTopicsResponse
  >;
  readonly grow: TopicOperation<api.GrowTopicRequest>;
  readonly configure: UnaryOperation<ConfigureRequest, TopicInfo>;
  readonly delete: TopicOperation<api.DeleteTopicRequest>;
  readonly adopt: TopicOperation<api.AdoptTopicRequest>;
  /** Describes topics on this node, as `TopicLookup.find` does. */
  readonly find: UnaryOperation<readonly TopicRef[], LookupResult[]>;
  /** Waits briefly at a read barrier, and reports whether this node is up to date. */
  catchUp(): Promise<boolean>;
  /** Lists topics on this node, as `TopicLookup.list` does. */
  readonly list: UnaryOperation<void, TopicInfo[]>;
  /** Returns the size of each partition of a topic that `find` or `list` returned. */
  getPartitionSizes(topic: TopicInfo): readonly number[];
  /** Returns the epoch of such a topic. */
  getEpoch(topic: Pick<TopicInfo, "id">): number;
  /** Returns an error if a topic is being restored, and so may still lack partitions. */
  checkNotRestoring(topic: Pick<TopicInfo, "id">): ProglogError | undefined;
  /** Like `find`, with the permission to read settings. */
  readonly findConfigs: TopicOperations["find"];
  /** Returns the retention limits of the topics that have none of their own. */
  defaultRetention(): RetentionLimits;
}

/** Returns the operations on topics. */
export function topicOperations(
  dispatcher: Dispatcher,
  scheduler: Scheduler,
): TopicOperations {
  const { method } = api.Topics;
  const { node } = dispatcher;
  const lookup = new TopicLookup(node, scheduler);
  const large = new LargeChanges();
  const needs =
    (actions: readonly Action[]) =>
    (call: Call, { name }: { readonly name: string }) => {
      checkTopicName(name);
      authorizeAny(node.guard, call.peer, { log: name, actions });
      return name;
    };
  const change = { isAudited: unlessDryRun };
  const read = { method: method.describe };
  return {
    create: dispatcher.onLeader<Plain<api.CreateTopicRequest>, TopicInfo>({
      ...change,
      method: method.create,
      changesName: true,
      authorize: needs(["create"]),
      execute: large.serialize(createTopic),
    }),
    grow: dispatcher.onLeader<Plain<api.GrowTopicRequest>, TopicInfo>(
      {
        ...change,
        method: method.grow,
        authorize: needs(["alter"]),
        execute: large.serialize(growTopic),
      },
    ),
    configure: dispatcher.onLeader<ConfigureRequest, TopicInfo>(
      {
        ...change,
        method: method.configure,
        authorize: needs(["alter-configs"]),
        execute: large.serialize(configureTopic),
      },
    ),
    delete: dispatcher.onLeader<Plain<api.DeleteTopicRequest>, TopicInfo>(
      {
        ...change,
        method: method.delete,
        authorize: needs(["delete"]),
        changesName: true,
        execute: large.serialize(deleteTopic),
      },
    ),
    adopt: dispatcher.onLeader<Plain<api.AdoptTopicRequest>, TopicInfo>(
      {
        ...change,
        isAudited: always,
        method: method.adopt,
        authorize: needs(["admin"]),
        execute: large.serialize(adoptTopic),
      },
    ),
    describe: dispatcher.onLeader({
      ...read,
      isRepeatable: "yes",
      authorize: needs(VIEW_ACTIONS),
      execute: inspectTopic,
    }),
    listPage: dispatcher.onLeader({
      method: method.list,
      isRepeatable: "yes",
      authorize: () => ANY_LOG,
      execute: listTopics,
    }),
    find: dispatcher.unary(read, (call, refs) => lookup.find(call, refs)),
    list: dispatcher.unary(read, (call) => lookup.list(call)),
    catchUp: () => lookup.catchUp(node.raftGroup),
    getPartitionSizes: (topic) => lookup.getPartitionSizes(topic),
    getEpoch: (topic) => lookup.getEpoch(topic),
    checkNotRestoring: (topic) => lookup.checkNotRestoring(topic),
    findConfigs: dispatcher.unary(
      read,
      (call, refs) => lookup.find(call, refs, ["describe-configs"]),
    ),
    defaultRetention: () => node.raftGroup.replica.retention,
  };
}
