/**
 * Gives the anonymous subject its first grants, and opens the Kafka listeners only when
 * this node enforces them, so that no early client is denied. The grants are made only
 * in an empty cluster at revision 0 of the access state. A restart therefore never
 * restores a revoked one, and a stray variable opens no existing records.
 */
import { encodeAccessCommand } from "../../core/cluster/access/access_state.ts";
import { ANONYMOUS, type Grant } from "../../core/cluster/access/types.ts";
import type { Logs } from "../../core/cluster/logs/logs.ts";
import { isProglogError } from "../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../core/ids.ts";
import { sleep } from "../../core/timing/time.ts";
import type { AssembledNode } from "./assemble_node.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import type { RpcPart } from "./rpc_part.ts";

type Node = AssembledNode<RpcPart>;

const POLL_INTERVAL_MS = 25;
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

/** Returns a part that starts `kafka` in the background, after the grants. */
export function afterGrants(kafka: Part, node: Node, host: Host): Part {
  const stopping = new AbortController();
  const run = async ({ signal }: AbortController): Promise<void> => {
    while (!signal.aborted) {
      if (await tryGrant(node, signal)) return await kafka.start();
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
    // A pinned feature level is permanent. The other errors end with an election.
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
