/**
 * Turns the log lines of the nodes into sentences for the History page, and
 * merges the lines that several nodes logged for the same event.
 */
import {
  describeCursor,
  describePartition,
  parsePartition,
  QUEUE_NAME_DEFAULT,
} from "../../../core/text/vocabulary.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { LogEvent } from "./messages.ts";
import { formatDuration, pluralize } from "./format.ts";
import type { Locate } from "./partitions.ts";

/** Log messages that are hidden because other lines describe the same event. */
const HIDDEN_MESSAGES: ReadonlySet<string> = new Set(["member update"]);
/** The report that a node does not respond. The reporter may be the one that is cut off. */
const MEMBER_FAILED = "member failed";
/**
 * The time window within which identical lines from different nodes are merged.
 */
const MERGE_WINDOW_MS = 5_000;

/**
 * An event as shown on the History page, merged across the nodes that logged
 * it.
 */
export interface EventLine {
  /** The time at which the first node logged the event. */
  readonly time: string;
  readonly text: string;
  /** The nodes that logged the event. */
  readonly nodes: readonly string[];
  /** The original log line of the first node. */
  readonly raw: string;
}

/**
 * Converts events to display lines, preserving their order and merging
 * duplicates.
 */
export function toEventLines(
  events: readonly LogEvent[],
  locate: Locate = parsePartition,
): EventLine[] {
  const lines: EventLine[] = [];
  const latestByKey = new Map<string, { line: EventLine; index: number }>();
  for (const event of events) {
    const { node, time, message } = event;
    if (HIDDEN_MESSAGES.has(message)) continue;
    // The reports of a failure are merged, and their text names all reporters.
    const describe = (nodes: readonly string[]): string =>
      describeEvent(
        message === MEMBER_FAILED
          ? { ...event, node: nodes.join(" and ") }
          : event,
        locate,
      );
    const key = describe([]);
    const previous = latestByKey.get(key);
    const isDuplicate = previous !== undefined &&
      !previous.line.nodes.includes(node) &&
      Date.parse(time) - Date.parse(previous.line.time) < MERGE_WINDOW_MS;
    const nodes = isDuplicate ? [...previous.line.nodes, node] : [node];
    const first = isDuplicate
      ? previous.line
      : { time, raw: formatRawLine(event) };
    const line = { ...first, text: describe(nodes), nodes };
    const index = isDuplicate ? previous.index : lines.length;
    lines[index] = line;
    latestByKey.set(key, { line, index });
  }
  return lines;
}

type Fields = LogEvent["fields"];
type Formatter = (fields: Fields, node: string, locate: Locate) => string;

/** Returns the logs that an administrative call may have acted on. */
export function listNamedLogs({ message, fields }: LogEvent): string[] {
  if (message !== LOG_MESSAGES.adminCall) return [];
  const { act, name, log } = fields;
  const target = act === "Logs.Alter" ? name : log;
  return typeof target === "string" ? [target] : [];
}

/**
 * Describes an event in a sentence, such as "root created the topic payments".
 */
export function describeEvent(
  { message, fields, node }: LogEvent,
  locate: Locate = parsePartition,
): string {
  if (message === LOG_MESSAGES.adminCall) {
    return describeAdminCall(fields, node, locate);
  }
  const format = Object.hasOwn(EVENT_FORMATTERS, message)
    ? EVENT_FORMATTERS[message]
    : undefined;
  return format?.(fields, node, locate) ??
    `${node}: ${message}${formatDetails(fields)}`;
}

/** The formatter of each known log message. */
const EVENT_FORMATTERS: Readonly<Record<string, Formatter>> = {
  [LOG_MESSAGES.started]: ({ rpc_addr }, node) =>
    `${node} started and is serving at ${rpc_addr}`,
  [LOG_MESSAGES.stopping]: (_, node) => `${node} is stopping`,
  [LOG_MESSAGES.leaderChanged]: ({ leader, term }) =>
    `${leader} is the leader (term ${term})`,
  [LOG_MESSAGES.campaigning]: ({ reason }, node) =>
    `${node} started an election: ${reason}`,
  [LOG_MESSAGES.steppedDown]: ({ reason }, node) =>
    `${node} stepped down: ${
      STEP_DOWN_REASONS[`${reason}`] ?? replaceUnderscores(reason)
    }`,
  [LOG_MESSAGES.openedLog]: ({ last_index }, node) =>
    `${node} opened its log, up to entry ${last_index}`,
  [LOG_MESSAGES.membersChanged]: ({ members }) => `The nodes are ${members}`,
  [LOG_MESSAGES.joinedCluster]: (_, node) => `${node} joined the cluster`,
  [LOG_MESSAGES.slowSyncs]: ({ count }, node) =>
    `The disk of ${node} is slow: ${pluralize(Number(count), "slow sync")}`,
  [LOG_MESSAGES.processStalled]: ({ took_ms }, node) =>
    `The process of ${node} stalled for at least ${
      formatDuration(Number(took_ms))
    }`,
  [LOG_MESSAGES.diskDegraded]: ({ reason }, node) =>
    `The disk of ${node} is degraded: ${reason}`,
  [LOG_MESSAGES.diskRecovered]: (_, node) =>
    `The disk of ${node} has recovered`,
  [LOG_MESSAGES.transferredForDisk]: (_, node) =>
    `${node} transferred leadership to a node with a healthier disk`,
  [LOG_MESSAGES.notReady]: ({ problem }, node) =>
    `${node} is not ready: ${stripCheckNames(problem)}`,
  [LOG_MESSAGES.checksFailing]: ({ problem }, node) =>
    `${node} is serving with failing checks: ${stripCheckNames(problem)}`,
  [LOG_MESSAGES.ready]: (_, node) => `${node} is ready`,
  [LOG_MESSAGES.denied]: ({ reason }, node) =>
    `${node} denied a call: ${reason}`,
  "member join": ({ member }) => `${member} is up`,
  "member leave": ({ member }) => `${member} left`,
  [MEMBER_FAILED]: ({ member }, node) => `${node} lost contact with ${member}`,
  [LOG_MESSAGES.linked]: ({ peer }, node) => `${node} is connected to ${peer}`,
  "changing the members": ({ reason }) => `Membership is changing: ${reason}`,
  "bootstrapped a cluster": (_, node) => `${node} bootstrapped the cluster`,
  "role changed": ({ role, term }, node) =>
    `${node} became ${role} (term ${term})`,
};

const STEP_DOWN_REASONS: Readonly<Record<string, string>> = {
  quorum_lost: "it lost its quorum",
  higher_term: "it learned of a later term",
  removed: "it was removed from the cluster",
  write_failed: "a disk write failed",
  disk_stalled: "its disk stalled",
};

/**
 * Removes the check names from a list such as "leader_known: no leader;
 * caught_up: ...".
 */
function stripCheckNames(problem: unknown): string {
  return `${problem}`.split("; ").map((item) => item.replace(/^[a-z_]+: /, ""))
    .join("; ");
}

/**
 * The wording of an administrative call: its verb in two tenses, and a function
 * that formats the object of the verb.
 */
type CallDescription = readonly [verb: string, past: string, object: Formatter];

const ADMIN_CALLS: Readonly<Record<string, CallDescription>> = {
  "Logs.Create": ["create", "created", describeTopic],
  "Logs.Alter": [
    "change",
    "changed",
    ({ name }, _, locate) => `the settings of ${describeLog(name, locate)}`,
  ],
  "Logs.Delete": ["delete", "deleted", describeTopic],
  "Logs.Rename": [
    "rename",
    "renamed",
    ({ name, newName }) => `the topic ${name} to ${newName}`,
  ],
  Trim: ["trim", "trimmed", ({ log }, _, locate) => describeLog(log, locate)],
  TransferLeader: [
    "hand",
    "handed",
    ({ to }) => `leadership to ${to ?? "another node"}`,
  ],
  RemoveNode: ["remove", "removed", ({ node }) => `${node} from the cluster`],
  ForceElection: ["force", "forced", () => "an election"],
  DismissLoss: ["dismiss", "dismissed", () => "the report of a possible loss"],
  Leave: ["take", "took", (_, node) => `${node} out of the cluster`],
  GossipKey: ["change", "changed", () => "the gossip keys"],
  SetLogLevel: [
    "set",
    "set",
    ({ level }, node) => `the log level of ${node} to ${level}`,
  ],
  "Backups.BeginRestore": ["begin", "began", () => "to restore a backup"],
  "Backups.EndRestore": ["restore", "restored", () => "a backup"],
  "Storage.EnableArchive": ["enable", "enabled", () => "the archive"],
  "Storage.CheckArchive": ["check", "checked", () => "an archive"],
  "Storage.ProbeArchive": [
    "check",
    "checked",
    (_, node) => `the access of ${node} to an archive`,
  ],
  "Storage.ForkArchive": ["fork", "forked", () => "the archive"],
  "Storage.ClaimArchive": ["claim", "claimed", () => "the archive"],
  "Storage.ResetBackup": ["reset", "reset", () => "the continuous backup"],
  "Storage.AcceptLoss": ["accept", "accepted", () => "the loss of records"],
  "Storage.Configure": ["change", "changed", () => "the storage settings"],
  "Storage.Erase": ["request", "requested", () => "an erasure"],
  "Consumers.Reset": ["reset", "reset", describeReader],
  "Consumers.Shift": ["shift", "shifted", describeReader],
  "Consumers.DeleteCursor": ["delete", "deleted", describeReader],
  "Topics.Create": ["create", "created", describeTopic],
  "Topics.Adopt": ["form", "formed", describeTopic],
  "Topics.Grow": [
    "grow",
    "grew",
    ({ name, partitionCount }) =>
      `the topic ${name} to ${partitionCount} partitions`,
  ],
  "Topics.Configure": ["configure", "configured", describeTopic],
  "Topics.Delete": ["delete", "deleted", describeTopic],
  "Groups.Reset": ["reset", "reset", ({ name }) => `the group ${name}`],
  "Groups.Shift": ["shift", "shifted", ({ name }) => `the group ${name}`],
  "Groups.Configure": [
    "configure",
    "configured",
    ({ name }) => `the group ${name}`,
  ],
  "Groups.Delete": ["delete", "deleted", describeGroups],
  "Queues.PutSchedule": ["change", "changed", describeSchedule],
  "Queues.RunSchedule": ["run", "ran", describeSchedule],
  "Transactions.AbortTransaction": [
    "abort",
    "aborted",
    ({ id }) => `the transaction ${id}`,
  ],
};
const DRAIN_CALL: CallDescription = ["drain", "drained", (_, node) => node];
const END_DRAIN_CALL: CallDescription = [
  "take",
  "took",
  (_, node) => `${node} back into service`,
];

function describeLog(log: unknown, locate: Locate): string {
  return describePartition(locate(`${log ?? "default"}`));
}

function describeTopic({ name }: Fields): string {
  return `the topic ${name}`;
}

function describeSchedule({ id, topic }: Fields): string {
  return `the schedule ${id} of topic ${topic}`;
}

function describeGroups({ filter = {} }: Fields): string {
  const { names, ...conditions } = filter as { readonly names?: string[] };
  const groups = names === undefined
    ? "groups"
    : `the group${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
  return `${groups}${formatDetails(conditions)}`;
}

function describeReader(
  { name, log }: Fields,
  _: string,
  locate: Locate,
): string {
  const reader = name === QUEUE_NAME_DEFAULT
    ? "the queue"
    : describeCursor(`${name}`);
  return `${reader} of ${describeLog(log, locate)}`;
}

function describeAdminCall(
  fields: Fields,
  node: string,
  locate: Locate,
): string {
  const { act, subject, outcome } = fields;
  const name = `${act}`;
  const description = name === "Drain"
    ? fields["end"] ? END_DRAIN_CALL : DRAIN_CALL
    : Object.hasOwn(ADMIN_CALLS, name)
    ? ADMIN_CALLS[name]
    : undefined;
  if (description === undefined) return `${subject} called ${name}: ${outcome}`;
  const [verb, pastTense, formatObject] = description;
  const object = formatObject(fields, node, locate);
  return outcome === "done"
    ? `${subject} ${pastTense} ${object}`
    : `${subject} tried to ${verb} ${object}: ${outcome}`;
}

function formatDetails(fields: Fields): string {
  const details = Object.entries(fields).map(([name, value]) =>
    `${replaceUnderscores(name)} ${formatValue(value)}`
  );
  return details.length === 0 ? "" : ` (${details.join(", ")})`;
}

function formatRawLine({ message, fields }: LogEvent): string {
  const pairs = Object.entries(fields)
    .map(([name, value]) => `${name}=${formatValue(value)}`);
  return [message, ...pairs].join(" ");
}

function formatValue(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

function replaceUnderscores(name: unknown): string {
  return `${name}`.replaceAll("_", " ");
}
