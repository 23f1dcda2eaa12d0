/**
 * The types of the JSON responses that the page receives, derived from the
 * protobuf messages.
 */
import type { Partition as TopicPartition } from "../../../core/text/vocabulary.ts";
import type {
  ConsumeResponse,
  Record as LogRecord,
  Server as ServerMessage,
} from "../../../net/rpc/gen/log/v1/log_pb.ts";
import type {
  Durations as DurationsMessage,
  GetStatusResponse,
  LogMeasures as LogMeasuresMessage,
  LogStatus as LogStatusMessage,
  RateSample as RateSampleMessage,
  ReplicaStatus,
} from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { Cursor as CursorMessage } from "../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import type {
  DeleteGroupsResponse,
  GroupInfo,
  GroupMember as GroupMemberMessage,
  GroupPartition as GroupPartitionMessage,
  Lag as LagMessage,
  ResetGroupResponse,
} from "../../../net/rpc/gen/proglog/v1/groups_pb.ts";
import type { LogInfo as LogInfoMessage } from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import type {
  AffectedCursor as AffectedCursorMessage,
  Plan as PlanMessage,
  VoterSet as VoterSetMessage,
} from "../../../net/rpc/gen/proglog/v1/plan_pb.ts";
import type {
  ChangeJobsResponse,
  JobInfo,
  Queue as QueueMessage,
  ScheduleInfo,
} from "../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import type {
  FetchFromTopicResponse,
  ProduceToTopicResponse,
} from "../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import type {
  PartitionInfo,
  TopicInfo,
} from "../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import type { OpenTransaction } from "../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import type { Json } from "../../shared/message_json.ts";

// The JSON forms of the messages that the page uses.
export type Server = Json<ServerMessage>;
export type NodeStatus = Json<GetStatusResponse>;
export type LogStatus = Json<LogStatusMessage>;
export type Replica = Json<ReplicaStatus>;
export type LogMeasures = Json<LogMeasuresMessage>;
export type RateSample = Json<RateSampleMessage>;
export type Durations = Json<DurationsMessage>;
export type LogInfo = Json<LogInfoMessage>;
/** A cursor in one partition. The page adds the topic and the partition. */
export type Cursor = Json<CursorMessage> & TopicPartition;
/** A queue in one partition. The page adds the topic and the partition. */
export type Queue = Json<QueueMessage> & TopicPartition;
/** A job. JSON represents its state enum by name. */
export type Job = Omit<Json<JobInfo>, "state"> & { readonly state: string };
export type JobChanges = Json<ChangeJobsResponse>;
export type Schedule = Json<ScheduleInfo>;
export type Plan = Json<PlanMessage>;
export type VoterSet = Json<VoterSetMessage>;
export type AffectedCursor = Json<AffectedCursorMessage>;
export type Batch = Json<ConsumeResponse>;
export type WireRecord = Json<LogRecord>;
export type Topic = Json<TopicInfo>;
export type Partition = Json<PartitionInfo>;
export type TopicBatch = Json<FetchFromTopicResponse>;
export type TopicAppend = Json<ProduceToTopicResponse>;
export type Group = Json<GroupInfo>;
export type GroupMember = Json<GroupMemberMessage>;
export type GroupPartition = Json<GroupPartitionMessage>;
export type GroupReset = Json<ResetGroupResponse>;
export type GroupDeletion = Json<DeleteGroupsResponse>;
export type Lag = Json<LagMessage>;
export type Transaction = Json<OpenTransaction>;

/** A structured line from a node's diagnostic log. */
export interface LogEvent {
  readonly time: string;
  readonly node: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}
