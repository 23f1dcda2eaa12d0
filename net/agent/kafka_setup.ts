/**
 * Gives the anonymous subject its first grants, creates the declared topics, and only then
 * opens the Kafka listeners, so that no early client is denied or creates such a topic
 * with other settings. The grants are made only in an empty cluster at revision 0 of the
 * access state. A restart therefore never restores a revoked one, and a stray variable
 * opens no existing records.
 */
import { encodeAccessCommand } from "../../core/cluster/access/access_state.ts";
import { ANONYMOUS, type Grant } from "../../core/cluster/access/types.ts";
import type { Logs } from "../../core/cluster/logs/logs.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../core/ids.ts";
import { sleep } from "../../core/timing/time.ts";
import type { Call } from "../service/types.ts";
import type { DeclaredTopic, KafkaSetup } from "./agent_config.ts";
import type { AssembledNode } from "./assemble_node.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import type { RpcPart } from "./rpc_part.ts";

type Node = AssembledNode<RpcPart>;

const POLL_INTERVAL_MS = 25;
/** The errors of a creation that an election or a later attempt resolves. */
const TRANSIENT_CODES: readonly ErrorCode[] = [
  "not_leader",
  "outcome_unknown",
  "overloaded",
  "unavailable",
  "deadline_exceeded",
];
const GRANTS = ([
  ["log", "all"],
  ["group", "all"],
  ["transaction", "all"],
  ["cluster", "describe"],
  ["cluster", "describe-configs"],
] as const).map(([kind, action]): Grant => {
  const principal = { kind: "user", name: ANONYMOUS } as const;
  const resource = { kind, name: "", isPrefix: true };
  return { kind: "grant", principal, resource, action, effect: "allow" };
});

/**
 * Returns a part that starts `kafka` in the background, after the setup. Without a setup,
 * it returns `kafka` itself.
 */
export function afterSetup(
  kafka: Part,
  setup: KafkaSetup | undefined,
  { node, host }: { readonly node: Node; readonly host: Host },
): Part {
  if (setup === undefined) return kafka;
  const stopping = new AbortController();
  const run = async ({ signal }: AbortController): Promise<void> => {
    while (!signal.aborted) {
      const isGranted = !setup.grantsAnonymous || await tryGrant(node, signal);
      if (isGranted && await tryCreateTopics(node, setup.topics, signal)) {
        await kafka.start();
        return host.logger.info(setup.readyMessage);
      }
      await sleep(host.scheduler, POLL_INTERVAL_MS, signal);
    }
  };
  let running: Promise<void> | undefined;
  return {
    name: kafka.name,
    start() {
      running = run(stopping).catch(host.fail);
      return Promise.resolve();
    },
    async stop() {
      stopping.abort();
      await running;
      await kafka.stop();
    },
  };
}

/** Reports whether no grants remain to be made. The leader makes those that do. */
async function tryGrant(node: Node, signal: AbortSignal): Promise<boolean> {
  const { age } = node.rpc.service!.authenticator!;
  const replica = node.groups.replica!;
  try {
    await age.probe(signal);
    if (node.identity.clusterId === "") return false;
    if (age.hasRules || hasData(replica.sections.logs)) return true;
    if (!replica.isLeader) return false;
    const changes = GRANTS.map((entry) => ({
      operation: "put" as const,
      entry,
    }));
    await replica.execute(encodeAccessCommand({ revision: 0, changes }));
  } catch (error) {
    // An invalid command stays invalid. The other errors end with an election or an upgrade.
    const isTransient = isProglogError(error) &&
      error.code !== "invalid_argument";
    if (!isTransient && !signal.aborted) throw error;
  }
  return false;
}

function hasData(logs: Logs): boolean {
  return logs.size + logs.hiddenCount > 1 ||
    (logs.nextOffset(DEFAULT_LOG_ID) ?? 0) > 0;
}

/**
 * Creates the missing topics as the anonymous subject, and reports whether all exist.
 * Throws if the cluster rejects one.
 */
async function tryCreateTopics(
  node: Node,
  topics: readonly DeclaredTopic[],
  signal: AbortSignal,
): Promise<boolean> {
  for (const topic of topics) {
    if (node.groups.serviceReplica.topics.find(topic.name) !== undefined) {
      continue;
    }
    try {
      const request = { ...topic, dryRun: false };
      await node.rpc.service!.topics.create(createCall(node, signal), request);
    } catch (cause) {
      if (signal.aborted) return false;
      if (!isProglogError(cause)) throw cause;
      if (cause.code === "already_exists") continue;
      if (TRANSIENT_CODES.includes(cause.code)) return false;
      const message = `Cannot create the declared topic "${topic.name}"`;
      throw new ProglogError(cause.code, message, { cause });
    }
  }
  return true;
}

/** Returns the context of a request that the node makes for the anonymous subject. */
function createCall(node: Node, signal: AbortSignal): Call {
  return {
    peer: node.rpc.service!.authenticator!.createAnonymous("localhost"),
    path: "/proglog.v1.Topics/Create",
    metadata: { get: () => undefined, getAll: () => [] },
    deadlineMs: undefined,
    signal,
    isClosed: false,
  };
}
