/**
 * The methods of the gRPC API. The permissions are those of the protos,
 * docs/reference/access.md, docs/concepts.md and docs/jobs.md.
 */
import { SUPPORTED_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import type { Action } from "../../../../core/actions.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../../../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Groups } from "../../../../net/rpc/gen/proglog/v1/groups_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { Storage } from "../../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { OPEN_TRANSACTION_OPERATIONS } from "./open_transaction_operations.ts";
import {
  type Operation,
  row,
  withCursors,
  withGroups,
  withKey,
  withPartitionLogs,
  withQueues,
  withSchedule,
  withTopic,
} from "./operation.ts";
import {
  allOf,
  ANY_PERMISSION,
  anyOf,
  AUTHENTICATED,
  canSee,
  CLUSTER_ADMIN,
  has,
  isGranted,
  MAY_DELETE_FOREIGN_GROUP,
  MAY_USE_FOREIGN_GROUP,
  NO_CLIENT,
  type Requirement,
} from "./permissions.ts";
import { type Request, rpc } from "./requests.ts";

const log = "orders";
const ORDERS_ID = 2;
const PRODUCE = has("produce", log);
const CONSUME = has("consume", log);
const ADMIN = has("admin", log);
const record = { value: btoa("new") };

/** Returns the rows of a read at each consistency level. */
function atEachConsistency(method, fields, rest): Operation[] {
  return ["LOCAL", "LEADER", "LINEARIZABLE"].map((level) => ({
    request: rpc(method, { ...fields, consistency: `CONSISTENCY_${level}` }),
    variant: `with consistency ${level}`,
    servedBy: level === "LOCAL" ? "any node" : "leader",
    ...rest,
  }));
}

function recordOperations(): Operation[] {
  const { method } = Log;
  const key = { log: "orders-keys", key: btoa("k") };
  return [
    ...[method.produce, method.produceStream].flatMap((method) => [
      row(rpc(method, { log, record }), PRODUCE, "leader"),
      row(
        rpc(method, { log: "orders-new", record }),
        allOf(has("produce", "orders-new"), has("create", "orders-new")),
        "leader",
        { variant: "to a missing log", deniedStatus: "NOT_FOUND" },
      ),
    ]),
    ...atEachConsistency(method.consume, { log }, { needs: CONSUME }),
    row(
      rpc(method.consume, { log: "orders-new" }),
      has("consume", "orders-new"),
      "leader",
      { variant: "of a missing log", status: "NOT_FOUND" },
    ),
    ...atEachConsistency(
      method.consumeStream,
      { log, atEnd: "AT_END_STOP" },
      { needs: CONSUME },
    ),
    ...atEachConsistency(method.get, key, {
      needs: has("consume", key.log),
      setup: withKey,
    }),
    row(rpc(method.getServers), AUTHENTICATED, "any node"),
  ];
}

function topicRecordOperations(): Operation[] {
  const { method } = TopicRecords;
  const topic = "orders-topic";
  const setup = withTopic;
  return [
    ...[[record], []].map((records) =>
      row(
        rpc(method.produce, { topic, records }),
        has("produce", topic),
        "leader",
        { variant: `of ${records.length} records`, setup },
      )
    ),
    row(
      rpc(method.fetch, { topic }),
      has("consume", topic),
      "leader",
      { variant: "of a missing topic", status: "NOT_FOUND" },
    ),
    row(
      rpc(method.trim, { topic, beforeTimeMs: 1 }),
      has("admin", topic),
      "leader",
      { setup },
    ),
    ...atEachConsistency(
      method.fetch,
      { topic },
      { needs: has("consume", topic), setup },
    ),
  ];
}

function transactOperations(): Operation[] {
  const transact = (
    variant: string,
    fields,
    needs: Requirement,
    details = {},
  ) =>
    row(rpc(Transactions.method.transact, fields), needs, "leader", {
      variant,
      ...details,
    });
  const [records, topic, missing] = [[record], "orders-topic", "orders-new"];
  const commit = (cursor: string) => [{ log, cursor, from: 0, nextOffset: 0 }];
  const jobs = [{ log, queue: "foreign", worker: "w", offset: 1 }];
  const keyed = {
    log: "orders-keys",
    expectKeys: [{ key: btoa("new"), absent: true }],
    records: [{ key: btoa("k"), value: btoa("v") }],
  };
  return [
    row(
      rpc(Transactions.method.transactIf, { appends: [keyed] }),
      allOf(has("produce", keyed.log), has("consume", keyed.log)),
      "leader",
      { variant: "with a key condition", setup: withKey },
    ),
    row(
      rpc(Transactions.method.transactIf, {
        appends: [{ log, records }],
        idempotencyKey: "id",
      }),
      PRODUCE,
      "leader",
      { variant: "with an idempotency key" },
    ),
    row(
      rpc(Transactions.method.transactJobs, {
        appends: [{ topic, newJobs: [{ id: "a", record }] }],
      }),
      has("produce", topic),
      "leader",
      { setup: withTopic },
    ),
    row(
      rpc(Transactions.method.transactJobsWithOptions, {
        appends: [{ topic, newJobs: [{ id: "a", replace: true, record }] }],
      }),
      allOf(has("produce", topic), has("consume", topic)),
      "leader",
      { setup: withTopic },
    ),
    transact(
      "with a log and a topic",
      { appends: [{ log, records }, { topic, records }] },
      allOf(PRODUCE, has("produce", topic)),
      { setup: withTopic },
    ),
    transact(
      "with a missing log",
      { appends: [{ log: missing, records }] },
      allOf(has("produce", missing), has("create", missing)),
      { deniedStatus: "NOT_FOUND" },
    ),
    transact(
      "with a condition",
      { appends: [{ log, expectNextOffset: 3 }] },
      anyOf(PRODUCE, CONSUME),
    ),
    transact(
      "with the caller's cursor",
      { appends: [{ log, records }], commits: commit("own") },
      allOf(PRODUCE, CONSUME),
      { setup: withCursors },
    ),
    transact(
      "with another subject's cursor",
      { commits: commit("foreign") },
      adminOrGranted("cursor:orders:foreign", "consume", "admin"),
      { setup: withCursors },
    ),
    transact("with a job that is not held", { jobs }, usesForeignQueue(), {
      setup: withQueues,
      status: "FAILED_PRECONDITION",
    }),
  ];
}

function logOperations(): Operation[] {
  const { method } = Logs;
  const alter = (settings, fields = {}) =>
    rpc(method.alter, { name: log, settings, ...fields });
  const retention = { retentionBytes: 1_000_000 };
  const labelWriter = (grants) => PRODUCE(grants) || ADMIN(grants);
  const newName = "orders-new";
  return [
    row(
      rpc(method.create, { name: newName }),
      has("create", newName),
      "leader",
    ),
    row(rpc(method.create, { name: log }), has("create", log), "leader", {
      variant: "of an existing log",
      status: "ALREADY_EXISTS",
    }),
    row(rpc(method.list), canSee(log), "leader", { lists: log }),
    row(rpc(method.describe, { name: log }), canSee(log), "leader"),
    row(alter(retention), ADMIN, "leader"),
    row(alter(retention, { dryRun: true }), ADMIN, "leader", DRY_RUN),
    row(alter({}, { defaultBytes: true }), ADMIN, "leader", {
      variant: "to the default limit",
    }),
    ...["stream.x", "copy.x"].map((label) =>
      row(alter({ labels: { [label]: "1" } }), labelWriter, "leader", {
        variant: `of the label ${label}`,
      })
    ),
    row(alter({ labels: { "stream.x": "1", team: "1" } }), ADMIN, "leader", {
      variant: "of another label",
    }),
    row(alter({ labels: { "stream.x": "1" }, ...retention }), ADMIN, "leader", {
      variant: "of a label and a limit",
    }),
    row(alter({ labels: { "stream.ttl": "3600" } }), ADMIN, "leader", {
      variant: "that makes the log expire",
    }),
    row(rpc(method.delete, { name: log }), ADMIN, "leader"),
    row(
      rpc(method.delete, { name: log, dryRun: true }),
      ADMIN,
      "leader",
      DRY_RUN,
    ),
    row(
      rpc(method.delete, { name: "orders-topic", wholeTopic: true }),
      has("admin", "orders-topic"),
      "leader",
      { variant: "of a topic", setup: withTopic },
    ),
    row(
      rpc(method.rename, { name: log, newName }),
      allOf(ADMIN, has("create", newName)),
      "leader",
    ),
    row(
      rpc(method.appendToStream, {
        name: log,
        token: "abcdefghijkl",
        since: { logId: ORDERS_ID, offset: 3 },
        closesStream: true,
      }),
      PRODUCE,
      "leader",
    ),
  ];
}

const DRY_RUN = { variant: "as a dry run" };
const OWN = { variant: "of the caller's" };
const FOREIGN = { variant: "of another subject's" };

/** Requires "consume" on the log, and "admin" on it or one of some actions on a resource. */
function adminOrGranted(resource: string, ...actions: Action[]): Requirement {
  return allOf(CONSUME, anyOf(ADMIN, isGranted(resource, ...actions)));
}

/** Requires the access to take the jobs of another subject's queue. */
function usesForeignQueue(): Requirement {
  return adminOrGranted("queue:orders:foreign", "consume", "admin");
}

/** Returns the requests that advance a cursor. */
function toAdvances(name: string): Request[] {
  const { commit, subscribe } = Consumers.method;
  return [
    rpc(commit, { log, name, nextOffset: 2, durable: true }),
    rpc(subscribe, { open: { log, cursor: name, clientId: "c" } }),
  ];
}

/** Returns the rows of the cursor methods on the cursors of groups and queues. */
function indirectCursorOperations(): Operation[] {
  const { reset, deleteCursor } = Consumers.method;
  const name = "kafka/foreign";
  const ofGroup = { variant: "of another subject's group", setup: withGroups };
  const ofQueue = { variant: "of another subject's queue", setup: withQueues };
  const usesGroup = adminOrGranted("group:foreign", "consume", "admin");
  const managesGroup = adminOrGranted("group:foreign", "admin");
  const managesQueue = adminOrGranted("queue:orders:foreign", "admin");
  return [
    ...toAdvances(name).map((request) =>
      row(request, usesGroup, "leader", ofGroup)
    ),
    ...[reset, deleteCursor].flatMap((method) => [
      row(rpc(method, { log, name }), managesGroup, "leader", ofGroup),
      row(
        rpc(method, { log, name: "foreign" }),
        managesQueue,
        "leader",
        ofQueue,
      ),
    ]),
  ];
}

function cursorOperations(): Operation[] {
  const { method } = Consumers;
  const [own, foreign] = [{ log, name: "own" }, { log, name: "foreign" }];
  const overrides = adminOrGranted("cursor:orders:foreign", "admin");
  const shares = adminOrGranted("cursor:orders:foreign", "consume", "admin");
  const worker = { options: { log, queue: "foreign" }, worker: "w" };
  const open = (cursor: string) => ({ open: { log, cursor, clientId: "c" } });
  return [
    row(rpc(method.putCursor, { log, name: "new" }), CONSUME, "leader"),
    row(rpc(method.putCursor, own), CONSUME, "leader", OWN),
    row(
      rpc(method.putCursor, { ...own, holdBytesMax: 1_000 }),
      allOf(CONSUME, ADMIN),
      "leader",
      { variant: "with a hold" },
    ),
    row(rpc(method.getCursor, foreign), CONSUME, "leader"),
    row(rpc(method.listCursors, { log }), CONSUME, "leader"),
    row(rpc(method.listCursors), CONSUME, "leader", {
      variant: "of all logs",
      lists: "foreign",
    }),
    ...[true, false].map((durable) =>
      row(
        rpc(method.commit, { ...own, nextOffset: 1, durable }),
        CONSUME,
        "leader",
        { variant: `with durable=${durable}` },
      )
    ),
    ...toAdvances("foreign").map((request) =>
      row(request, shares, "leader", FOREIGN)
    ),
    ...[method.reset, method.shift, method.deleteCursor].flatMap((method) => [
      row(rpc(method, own), CONSUME, "leader", OWN),
      row(rpc(method, foreign), overrides, "leader", FOREIGN),
      row(rpc(method, { ...own, dryRun: true }), CONSUME, "leader", DRY_RUN),
    ]),
    row(rpc(method.subscribe, open("own")), CONSUME, "leader", OWN),
    ...[
      rpc(Queues.method.putQueue, { options: worker.options }),
      rpc(Queues.method.takeJobs, worker),
      rpc(Queues.method.work, { open: worker }),
    ].map((request) =>
      row(request, shares, "leader", { variant: "on another subject's cursor" })
    ),
  ].map((operation) => ({ ...operation, setup: withCursors }));
}

function queueOperations(): Operation[] {
  const { method } = Queues;
  const [own, foreign] = [{ log, queue: "own" }, { log, queue: "foreign" }];
  const overrides = adminOrGranted("queue:orders:foreign", "admin");
  const requeues = allOf(CONSUME, PRODUCE);
  const worker = { options: foreign, worker: "w" };
  const results = [{ offset: 1, outcome: "OUTCOME_DONE" }];
  const [dead, open] = [{ offsets: [0] }, { offsets: [1] }];
  const byOwner = (method, toFields) => [
    row(rpc(method, toFields(own)), CONSUME, "leader", OWN),
    row(rpc(method, toFields(foreign)), overrides, "leader", FOREIGN),
  ];
  const DEAD = { variant: "of dead jobs" };
  return [
    row(rpc(method.work, { open: worker }), usesForeignQueue(), "leader"),
    row(rpc(method.takeJobs, worker), usesForeignQueue(), "leader"),
    row(
      rpc(method.takeJobs, { ...worker, options: own }),
      CONSUME,
      "leader",
      OWN,
    ),
    row(rpc(method.putQueue, { options: foreign }), CONSUME, "leader", {
      variant: "that opens another subject's queue",
    }),
    row(
      rpc(method.settleJobs, { ...foreign, worker: "w", results }),
      usesForeignQueue(),
      "leader",
      { variant: "by a worker" },
    ),
    ...byOwner(method.settleJobs, (queue) => ({ ...queue, results })),
    row(rpc(method.listQueues, { log }), CONSUME, "leader"),
    row(rpc(method.listQueues), CONSUME, "leader", {
      variant: "of all logs",
      lists: "foreign",
    }),
    row(
      rpc(method.putQueue, { options: { log, queue: "new" } }),
      CONSUME,
      "leader",
    ),
    ...byOwner(method.putQueue, (queue) => ({
      options: { ...queue, attemptsMax: 9 },
    })),
    ...byOwner(method.putQueue, (options) => ({
      options,
      isTopic: true,
      limits: { runningMax: 9 },
    })).map((operation) => ({
      ...operation,
      variant: `${operation.variant}, with limits`,
    })),
    ...byOwner(method.pauseQueue, (queue) => queue),
    ...byOwner(method.resumeQueue, (queue) => queue),
    row(rpc(method.listJobs, foreign), CONSUME, "leader"),
    row(
      rpc(method.listJobs, { ...foreign, state: "JOB_STATE_DEAD" }),
      CONSUME,
      "leader",
      DEAD,
    ),
    row(
      rpc(method.listJobs, { ...foreign, state: "JOB_STATE_DONE" }),
      CONSUME,
      "leader",
      { variant: "of done jobs" },
    ),
    row(rpc(method.getJob, { ...foreign, offset: 1 }), CONSUME, "leader"),
    row(rpc(method.getJob, { ...foreign, id: "a" }), CONSUME, "leader", {
      variant: "by ID",
      status: "NOT_FOUND",
    }),
    row(
      rpc(method.getJob, { ...own, isLetter: true }),
      CONSUME,
      "leader",
      DEAD,
    ),
    ...byOwner(method.retryJobs, (queue) => ({ ...queue, ...open })),
    row(
      rpc(method.retryJobs, { ...foreign, ...dead }),
      requeues,
      "leader",
      DEAD,
    ),
    ...byOwner(
      method.discardJobs,
      (queue) => ({ ...queue, state: "JOB_STATE_READY" }),
    ),
    row(
      rpc(method.discardJobs, { ...own, ...dead, state: "JOB_STATE_DEAD" }),
      CONSUME,
      "leader",
      DEAD,
    ),
    row(
      rpc(method.discardJobs, { ...foreign, ...dead, state: "JOB_STATE_DEAD" }),
      allOf(CONSUME, overrides),
      "leader",
      { variant: "of another subject's dead jobs" },
    ),
    row(
      rpc(method.requeueLetters, { log: "orders.dead" }),
      allOf(has("consume", "orders.dead"), PRODUCE),
      "leader",
    ),
  ].map((operation) => ({ ...operation, setup: withQueues }));
}

/** Schedules belong to their topic, so the rules for its queues do not apply. */
function scheduleOperations(): Operation[] {
  const { method } = Queues;
  return [
    row(
      rpc(method.putSchedule, {
        topic: log,
        id: "report",
        schedule: { cron: "0 0 1 1 *" },
      }),
      PRODUCE,
      "leader",
    ),
    row(
      rpc(method.runSchedule, { topic: log, id: "report" }),
      PRODUCE,
      "leader",
      { setup: withSchedule },
    ),
    row(rpc(method.listSchedules, { topic: log }), CONSUME, "leader"),
  ];
}

function adminOperations(): Operation[] {
  const { method } = Admin;
  const trim = { log, beforeOffset: 1 };
  return [
    row(rpc(method.trim, trim), ADMIN, "leader"),
    row(rpc(method.trim, { ...trim, dryRun: true }), ADMIN, "leader", DRY_RUN),
    row(rpc(method.listCredentialUses), NO_CLIENT, "any node"),
    ...[
      rpc(method.getStatus),
      rpc(method.members),
      rpc(method.drain),
      rpc(method.gossipKey, { operation: "KEY_OPERATION_USE", key: "k" }),
      rpc(method.getEvents),
      rpc(method.getRates),
      rpc(method.confirmAccess),
      rpc(method.setLogLevel, { level: "debug" }),
      rpc(method.forceElection),
    ].map((request) => row(request, CLUSTER_ADMIN, "any node")),
    ...[
      rpc(method.transferLeader, { log }),
      rpc(method.removeNode, { node: "b", force: true, dryRun: true }),
      rpc(method.dismissLoss),
      rpc(method.leave, { nodeId: "this-node" }),
      rpc(method.pinFeatureLevel),
      rpc(method.unpinFeatureLevel),
      rpc(method.raiseFeatureLevel),
    ].map((request) => row(request, CLUSTER_ADMIN, "leader")),
  ];
}

function backupOperations(): Operation[] {
  const { method } = Backups;
  const backupId = "backup";
  return [
    row(
      rpc(method.readState, { featureLevel: SUPPORTED_LEVEL }),
      CLUSTER_ADMIN,
      "leader",
    ),
    row(
      rpc(method.readRecords, { ranges: [{ logId: ORDERS_ID, endOffset: 3 }] }),
      CLUSTER_ADMIN,
      "any node",
    ),
    // A restore needs an empty cluster.
    ...[
      [
        rpc(method.loadState, { backupId, bytes: btoa("state") }),
        "ALREADY_EXISTS",
      ],
      [rpc(method.beginRestore, { backupId }), "ALREADY_EXISTS"],
      [
        rpc(method.restoreRecords, { backupId, records: {} }),
        "INVALID_ARGUMENT",
      ],
      [rpc(method.endRestore, { backupId }), "OK"],
    ].map(([request, status]) =>
      row(request, CLUSTER_ADMIN, "leader", { status })
    ),
  ];
}

/** The cluster has no archive, so most permitted requests fail for that reason. */
function storageOperations(): Operation[] {
  const { method } = Storage;
  const archive = { url: "file:///archive" };
  const settings = { archiveKeepMs: 1_000 };
  const unusable = { status: "INVALID_ARGUMENT" };
  const noArchive = { status: "NOT_FOUND" };
  return [
    row(
      rpc(method.enableArchive, { archive }),
      CLUSTER_ADMIN,
      "leader",
      unusable,
    ),
    row(
      rpc(method.checkArchive, { archive }),
      CLUSTER_ADMIN,
      "leader",
      unusable,
    ),
    row(
      rpc(method.probeArchive, { archive, probeId: "p" }),
      CLUSTER_ADMIN,
      "any node",
      unusable,
    ),
    row(rpc(method.configure, { settings }), CLUSTER_ADMIN, "leader"),
    row(rpc(method.erase), CLUSTER_ADMIN, "leader"),
    row(rpc(method.verify), CLUSTER_ADMIN, "any node", noArchive),
    row(rpc(method.forkArchive), CLUSTER_ADMIN, "leader", noArchive),
    row(rpc(method.claimArchive), CLUSTER_ADMIN, "leader", noArchive),
    row(rpc(method.resetBackup), CLUSTER_ADMIN, "leader", noArchive),
    row(rpc(method.acceptLoss), CLUSTER_ADMIN, "leader"),
  ];
}

function topicOperations(): Operation[] {
  const { method } = Topics;
  const name = "orders-topic";
  const admin = has("admin", name);
  const changes = [{ key: "retention.ms", value: "1000000" }];
  const changeRequests = [
    [method.grow, { name, partitionCount: 3 }],
    [method.configure, { name, changes }],
    [method.delete, { name }],
  ];
  const setup = withTopic;
  return [
    row(
      rpc(method.create, { name, partitionCount: 2 }),
      has("create", name),
      "leader",
    ),
    row(rpc(method.list), canSee(name), "leader", { setup, lists: name }),
    row(rpc(method.describe, { name }), canSee(name), "leader", { setup }),
    ...changeRequests.flatMap(([method, fields]) => [
      row(rpc(method, fields), admin, "leader", { setup }),
      row(rpc(method, { ...fields, dryRun: true }), admin, "leader", {
        ...DRY_RUN,
        setup,
      }),
    ]),
    row(
      rpc(method.adopt, { name, partitionCount: 2 }),
      allOf(admin, has("admin", `${name}/1`)),
      "leader",
      { setup: withPartitionLogs },
    ),
  ];
}

/** Returns the rows of the operations on a group, for callers that meet `mayUse`. */
function groupOperations(
  name: string,
  mayUse: Requirement,
  mayDelete: Requirement = mayUse,
): Operation[] {
  const { method } = Groups;
  const reset = { name, topics: [log], start: "START_EARLIEST" };
  const resets = allOf(mayUse, CONSUME);
  const configure = {
    name,
    changes: [{ key: "proglog.rate.max", value: "5" }],
  };
  const filter = { names: [name] };
  const byPrefix = { filter: { prefix: name }, dryRun: true };
  return [
    row(rpc(method.list), mayUse, "leader", { lists: name }),
    row(rpc(method.describe, { name }), mayUse, "leader"),
    row(
      rpc(Consumers.method.subscribe, {
        open: { log, group: name, clientId: "c" },
      }),
      resets,
      "leader",
    ),
    row(rpc(method.reset, reset), resets, "leader"),
    row(rpc(method.shift, { name, topics: [log], by: 1 }), resets, "leader"),
    row(
      rpc(method.reset, { ...reset, dryRun: true }),
      resets,
      "leader",
      DRY_RUN,
    ),
    row(
      rpc(method.importOffsets, {
        groups: [{ name, offsets: [{ topic: log, offset: 1_000 }] }],
      }),
      allOf(mayUse, ADMIN),
      "leader",
    ),
    row(rpc(method.configure, configure), mayDelete, "leader"),
    row(
      rpc(method.configure, { ...configure, dryRun: true }),
      mayDelete,
      "leader",
      DRY_RUN,
    ),
    row(rpc(method.delete, byPrefix), mayDelete, "leader", {
      variant: "by prefix",
      lists: name,
    }),
    row(rpc(method.delete, { filter }), mayDelete, "leader"),
  ].map((operation) => ({
    ...operation,
    setup: withGroups,
    variant: `of the ${name} group ${operation.variant ?? ""}`.trim(),
  }));
}

export const RPC_OPERATIONS: readonly Operation[] = [
  ...recordOperations(),
  ...topicRecordOperations(),
  ...transactOperations(),
  ...logOperations(),
  ...cursorOperations(),
  ...indirectCursorOperations(),
  ...queueOperations(),
  ...scheduleOperations(),
  ...adminOperations(),
  ...OPEN_TRANSACTION_OPERATIONS,
  ...backupOperations(),
  ...storageOperations(),
  ...topicOperations(),
  ...groupOperations("own", ANY_PERMISSION),
  ...groupOperations(
    "foreign",
    MAY_USE_FOREIGN_GROUP,
    MAY_DELETE_FOREIGN_GROUP,
  ),
];
