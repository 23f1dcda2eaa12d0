/**
 * The permissions that each action and page of the console needs. The cluster decides
 * whether a user has one, so roles, denials, ownership and grants-only all apply.
 */
import type { Permission } from "../../../core/cluster/access/notation.ts";
import type { ResourceSelector } from "../../../core/cluster/access/types.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";

type Action = Permission["action"];

/** One permission that an action needs. */
export interface Need {
  /** The question for Access.Explain. */
  readonly question: Permission;
  /** The grant that satisfies the need. For a partition, it names the whole topic. */
  readonly grant: Permission;
}

/** A topic, or the log of one of its partitions. */
export interface Place {
  readonly log: string;
  /** The topic of the partition. Defaults to `log`. */
  readonly topic?: string | undefined;
}

/** A cursor or a queue. */
export interface Reader extends Place {
  readonly name: string;
}

type ReaderKind = "cursor" | "queue";

/** The needs of each action. They must match the checks in net/service. */
export const NEEDS = {
  viewCluster: (): Need[] => [onCluster("describe")],
  operateNodes: (): Need[] => [onCluster("admin")],
  viewAccess: (): Need[] => [onCluster("describe")],
  changeAccess: (): Need[] => [onCluster("alter")],
  viewQuotas: (): Need[] => [onCluster("describe-configs")],
  changeQuotas: (): Need[] => [onCluster("alter-configs")],

  createTopic: (place: Place): Need[] => [onLog("create", place)],
  /** The page opens on the records, so the grant that it names also allows reading them. */
  viewTopic: (place: Place): Need[] => [{
    question: onLog("describe", place).question,
    grant: onLog("consume", place).grant,
  }],
  /** Reading records, jobs or schedules. */
  read: (place: Place): Need[] => [onLog("consume", place)],
  /** Appending a record, or running or removing a schedule. */
  append: (place: Place): Need[] => [onLog("produce", place)],
  configure: (place: Place): Need[] => [onLog("alter-configs", place)],
  addPartitions: (place: Place): Need[] => [onLog("alter", place)],
  /** Trimming or deleting a topic. */
  deleteRecords: (place: Place): Need[] => [onLog("delete", place)],

  viewGroup: (name: string): Need[] => [onName("describe", "group", name)],
  /** A reset also needs `read` on each topic that its dialog selects. */
  resetGroup: (name: string): Need[] => [onName("consume", "group", name)],
  deleteGroup: (name: string): Need[] => [onName("delete", "group", name)],
  abortTransaction: (id: string): Need[] => [
    onName("produce", "transaction", id),
  ],

  resetCursor: (cursor: Reader): Need[] => [toManage("cursor", cursor)],
  deleteCursor: (cursor: Reader): Need[] => [
    onReader("delete", "cursor", cursor),
  ],
  /** Pausing or resetting a queue, discarding a job, or retrying an open job. */
  manageQueue: (queue: Reader): Need[] => [toManage("queue", queue)],
  deleteQueue: (queue: Reader): Need[] => [onReader("delete", "queue", queue)],
  /** Retrying a dead job, with or without a correction. */
  retryDeadJob: (queue: Reader): Need[] => [
    onLog("produce", queue),
    {
      question: onReader("describe", "queue", queue).question,
      grant: onReader("consume", "queue", queue).grant,
    },
  ],
  /** Correcting an open job, which discards it and then retries it as a dead job. */
  correctOpenJob: (queue: Reader): Need[] => [
    onLog("produce", queue),
    toManage("queue", queue),
  ],
};

function onCluster(action: Action): Need {
  const resource = { kind: "cluster", name: "", isPrefix: true } as const;
  return { question: { action, resource }, grant: { action, resource } };
}

function onName(action: Action, kind: "group" | "transaction", name: string) {
  const permission = { action, resource: select(kind, name) };
  return { question: permission, grant: permission };
}

function onLog(action: Action, { log, topic = log }: Place): Need {
  return {
    question: { action, resource: select("log", log) },
    grant: { action, resource: select("log", topic) },
  };
}

function onReader(action: Action, kind: ReaderKind, reader: Reader): Need {
  const { log, topic = log, name } = reader;
  const selectIn = (log: string): ResourceSelector => ({
    ...select(kind, name),
    log: { name: log, isPrefix: false },
  });
  // The cursors and queues of a group have the rules of the group.
  const group = parseCursorName(name);
  const granted = group === undefined
    ? selectIn(topic)
    : select("group", group);
  return {
    question: { action, resource: selectIn(log) },
    grant: { action, resource: granted },
  };
}

/**
 * Returns the need to change a cursor or queue, which only "admin" grants. The question is
 * "alter", because a denial of "delete" also denies "admin" but prevents no such change.
 */
function toManage(kind: ReaderKind, reader: Reader): Need {
  const { question, grant } = onReader("alter", kind, reader);
  return { question, grant: { ...grant, action: "admin" } };
}

function select(kind: ResourceSelector["kind"], name: string) {
  return { kind, name, isPrefix: false };
}
