/** `proglog servers`: lists the servers of the cluster and marks the leader. */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  clientOptionsOf,
  verb,
} from "../../options/options.ts";
import { printJson, printNames, printRemark } from "../../terminal/output.ts";

/** Creates the `proglog servers` command. */
export function serversCommand(): AnyCommand {
  const command = verb("servers", {
    summary: "list the servers of the cluster",
    examples: [
      "proglog servers",
      "proglog servers --addr 10.0.0.7:8400 --json",
    ],
  });
  return addClientOptions(command).action(async (_, own) => {
    const options = clientOptionsOf(own);
    const { servers, stateOf } = await withClient(options, lookAround);
    if (options.json) {
      printJson({
        servers: servers.map((server) => ({
          id: server.id,
          rpc_addr: server.rpcAddr,
          is_leader: server.isLeader,
          state: stateOf(server.id) ?? null,
        })),
      });
      return;
    }
    if (servers.length === 0) {
      printRemark("this agent has not joined a cluster yet");
    } else if (!servers.some(({ isLeader }) => isLeader)) {
      printRemark("no leader: `proglog health` lists the missing nodes");
    }
    for (const server of servers) {
      const state = stateOf(server.id) ?? ALIVE;
      const words = [
        server.id,
        server.rpcAddr,
        ...(server.isLeader ? ["leader"] : []),
        ...(state === ALIVE ? [] : [state.toUpperCase()]),
      ];
      printNames(words.join("  "));
    }
  });
}

const ALIVE = "alive";

/**
 * Returns the servers, and a function that looks up the gossip state of a
 * server.
 */
async function lookAround(client: ProglogClient) {
  const [servers, members] = await Promise.all([
    client.servers(),
    client.members().catch((error) => {
      // A client may be allowed to list servers but not gossip members.
      if (isProglogError(error, "permission_denied")) return [];
      throw error;
    }),
  ]);
  const states = new Map(members.map(({ name, status }) => [name, status]));
  return { servers, stateOf: (id: string) => states.get(id) };
}
