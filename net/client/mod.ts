/**
 * The TypeScript client for proglog. Start with {@link createClient}.
 *
 * ```ts
 * await using client = createClient();
 * for await (const { offset, value } of client.records({ start: "earliest" })) {
 *   console.log(offset, new TextDecoder().decode(value));
 * }
 * ```
 *
 * See examples/producer.ts and examples/consumer.ts for complete programs.
 * @module
 */
export { ProglogClient } from "./client.ts";
export type { ConsumeRange } from "./consumer.ts";
export type {
  IdempotencyOptions,
  ProduceResult,
  ProducerSettings,
  ProduceSettings,
  TopicProduceResult,
} from "./produce.ts";
export { Cursors } from "./cursors.ts";
export type { CursorInfo, CursorName, CursorPosition } from "./cursors.ts";
export type {
  AffectedCursor,
  DrainOptions,
  DrainResult,
  Mode,
  Plan,
  PlanRefusal,
  RemoveNodeOptions,
  TrimOptions,
  TrimResult,
} from "./plan.ts";
export { includeNewRecords } from "./plan_scope.ts";
export type {
  ChangeMode,
  Confirmable,
  PlanScope,
  Preview,
} from "./plan_scope.ts";
export type { PlannedLog } from "../../core/cluster/retention/plan.ts";
export type { FoundRecord, GetOptions } from "./get.ts";
export { Logs } from "./logs.ts";
export type {
  AlteredLog,
  LogChanges,
  LogCompaction,
  LogInfo,
  LogRetention,
} from "./logs.ts";
export { TopicClient } from "./topic.ts";
export type { TopicProducerSettings, TopicProduceSettings } from "./topic.ts";
export type { TopicErasureOptions, TopicTrimOptions } from "./topic_trim.ts";
export { TopicProducer } from "./topic_producer.ts";
export type { TopicRange, TopicRecord } from "./topic_reader.ts";
export { TopicSubscription } from "./topic_subscription.ts";
export type {
  SubscribedTopicRecord,
  TopicSubscribeOptions,
} from "./topic_subscription.ts";
export type { TopicAccepted } from "./topic_writer.ts";
export type { PartitionOffset } from "../rpc/types.ts";
export { Topics } from "./topics.ts";
export type {
  ChangedTopic,
  NewTopic,
  PartitionInfo,
  TopicChanges,
  TopicDefinition,
  TopicInfo,
} from "./topics.ts";
export { Groups } from "./groups.ts";
export { Access } from "./access.ts";
export type {
  AccessChangeOptions,
  CreatedToken,
  CreatedUser,
  NewToken,
  NewUser,
} from "./access.ts";
export type {
  AccessAction,
  AccessChange,
  AccessChangeResult,
  AccessExplanation,
  AccessFilter,
  AccessHolder,
  AccessHolders,
  AccessInfo,
  AccessInput,
  AccessOutcome,
  AccessPage,
  AccessPageRequest,
  AccessPattern,
  AccessPrincipal,
  AccessQuery,
  AccessResource,
  AccessResourceInput,
  AccessRule,
  CertificateInfo,
  GrantInfo,
  GrantInput,
  MembershipInfo,
  PasswordInfo,
  PasswordInput,
  QuotaInfo,
  RoleInfo,
  SettingInfo,
  TokenInfo,
  TokenInput,
  UserInfo,
} from "../access_types.ts";
export { OpenTransactions } from "./open_transactions.ts";
export type {
  AbortedTransaction,
  AbortTransactionOptions,
  OpenTransactionInfo,
} from "./open_transactions.ts";
export type {
  DeletedGroups,
  GroupFilter,
  GroupInfo,
  GroupLag,
  GroupMember,
  GroupPartition,
  GroupReset,
  GroupResetResult,
  GroupShift,
  GroupTopic,
  OffsetMove,
} from "./groups.ts";
export { Storage } from "./storage.ts";
export type {
  AcceptedLoss,
  AcceptLossOptions,
  ArchiveChangeOptions,
  ArchiveHold,
  ArchiveOptions,
  ArchiveProblem,
  ArchiveProgress,
  ArchiveReport,
  ClaimedArchive,
  EnabledArchive,
  ForkedArchive,
  LostRange,
  ResetBackup,
  StorageChanges,
  StorageSettings,
  VerifyOptions,
} from "./storage.ts";
export { Subscription } from "./subscription.ts";
export type { SubscribedRecord, SubscribeOptions } from "./subscription.ts";
export { Queues } from "./queues.ts";
export type {
  OldestJob,
  QueueStats,
} from "../../core/cluster/queues/queue_stats.ts";
export type {
  JobName,
  JobQueueOptions,
  QueueInfo,
  QueueLimits,
  QueuePauseResult,
  QueueSettings,
  QueueTarget,
} from "./queues.ts";
export type {
  ByIds,
  ChangedJob,
  JobChanges,
  JobDiscard,
  JobFilter,
  JobIdLookup,
  JobInfo,
  JobLookup,
  JobRetry,
  JobSelection,
  JobState,
  RequeuedLetters,
  SkippedJob,
  UnfinishedJobState,
} from "./jobs.ts";
export { JobQueue } from "./job_queue.ts";
export type {
  JobStatus,
  QueueJob,
  QueueRetryOptions,
  QueueWorker,
  QueueWorkOptions,
} from "./job_queue.ts";
export type {
  AddOptions,
  AddResult,
  JobContent,
  JobId,
  NewJob,
} from "./new_jobs.ts";
export type { Schedule, ScheduleChange, ScheduleInfo } from "./schedules.ts";
export { Work } from "./work.ts";
export type {
  Job,
  JobDoneOptions,
  JobPostponeOptions,
  JobRetryOptions,
} from "./job.ts";
export type {
  KeyCondition,
  Transaction,
  TransactionAppend,
  TransactionCommit,
  TransactionJob,
  TransactionResult,
} from "./transact.ts";
export type {
  TopicTransformOptions,
  TransformHandler,
  TransformOptions,
} from "./transform.ts";
export type { CloseOptions, TopicWorkOptions, WorkOptions } from "./work.ts";
export { createClient } from "./connect.ts";
export type { ClientOptions, ConnectOptions } from "./connect.ts";
export type { CaOnlyTls, CertificatePems } from "./credentials.ts";
export { Producer } from "./producer.ts";
export type { ProducerIdentity } from "./producer.ts";
export { decodeJson, decodeRecords, RecordBuilder } from "./records.ts";
export type { BatchInput, EncodedRecords, LogRecord } from "./records.ts";
export {
  offsetAfter,
  recordOffset,
} from "../../core/log/record/batch_offsets.ts";
export type { BatchOffsets } from "../../core/log/record/batch_offsets.ts";
export type { RecordOptions } from "./record_options.ts";
export type { Bytes, WholeNumber } from "../../core/text/arguments.ts";
export type {
  HeaderFields,
  HeaderMap,
  JsonRecord,
  RecordFields,
  RecordInput,
  RecordWithHeaderMap,
  TombstoneRecord,
} from "../../core/log/record/record_input.ts";
export type { Accepted } from "../../core/cluster/proposal.ts";
export type { Appended } from "./records.ts";
export type { DecodedRecord } from "../../core/log/record/record_walk.ts";
export type { ErrorCode, ErrorDetails, Outcome } from "../../core/errors.ts";
export { isProglogError, outcomeOf, ProglogError } from "../../core/errors.ts";
export type { NewRecord, RecordHeader } from "../../core/log/record/record.ts";
export type {
  CertificateFiles,
  CertificateTexts,
} from "../auth/certificate_files.ts";
export type { ConsumeBatch } from "../rpc/log_messages.ts";
export type { AppendTimes, Consistency, Start } from "../service/types.ts";
export type { Message, UnknownField, WireType } from "../rpc/protobuf.ts";
export type { GetServersResponse, Server } from "../rpc/gen/log/v1/log_pb.ts";
export { KeyOperation } from "../rpc/gen/proglog/v1/admin_pb.ts";
export type {
  BlockedElection,
  DamagedEntries,
  DiscardedEntries,
  Durations,
  Event,
  EventLoopStatus,
  EvictionBound,
  ExpiringCredential,
  FailedCheck,
  FeatureLevel,
  GetEventsResponse,
  GetRatesResponse,
  GetStatusResponse,
  GossipKeyResponse,
  KafkaListener,
  KafkaStatus,
  KafkaWait,
  KeyFailure,
  KeyUse,
  LogMeasures,
  LogStatus,
  Member,
  MembersResponse,
  MemoryBudget,
  MemoryPool,
  PossibleLoss,
  RaftStatus,
  RaiseFeatureLevelResponse,
  RateSample,
  ReplicaStatus,
  SetLogLevelResponse,
  TableHolder,
  TableUsage,
  TaskPass,
  TransferLeaderResponse,
} from "../rpc/gen/proglog/v1/admin_pb.ts";
export type { VoterSet } from "../rpc/gen/proglog/v1/plan_pb.ts";
export type {
  ArchiveAddress,
  ArchiveHold as ArchiveHoldMessage,
  BackupStatus,
  RestorablePeriod,
  StorageSettings as StorageSettingsMessage,
  StorageStatus,
} from "../rpc/gen/proglog/v1/storage_pb.ts";
export type { OpenTransaction } from "../rpc/gen/proglog/v1/transactions_pb.ts";
export type { LogSelector, WithTopic } from "./selectors.ts";
export type { TopicSettings } from "./topic_settings.ts";
