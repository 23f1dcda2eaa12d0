/** `proglog cluster servers`: lists the servers of the cluster and marks the leader. */
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";

/** Creates the `proglog cluster servers` command. */
export function serversCommand(): AnyCommand {
  const command = defineCommand("servers", {
    summary: "list the servers of the cluster",
    examples: [
      "proglog cluster servers",
      "proglog cluster servers --addr 10.0.0.7:8400 --json",
    ],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const options = readClientOptions(cmd);
    const { servers, getGossipState } = await withClient(
      options,
      fetchServers,
    );
    if (options.json) {
      printJson({
        servers: servers.map((server) => ({
          id: server.id,
          rpc_addr: server.rpcAddr,
          is_leader: server.isLeader,
          state: getGossipState(server.id) ?? null,
        })),
      });
      return;
    }
    if (servers.length === 0) {
      printNotice("this agent has not joined a cluster yet");
    } else if (!servers.some(({ isLeader }) => isLeader)) {
      printNotice("no leader: `proglog status` lists the missing nodes");
    }
    for (const server of servers) {
      const state = getGossipState(server.id) ?? ALIVE;
      const cells = [
        server.id,
        server.rpcAddr,
        ...(server.isLeader ? ["leader"] : []),
        ...(state === ALIVE ? [] : [state.toUpperCase()]),
      ];
      printEscaped(cells.join("  "));
    }
  });
}

const ALIVE = "alive";

/**
 * Returns the servers, and a function that looks up the gossip state of a
 * server.
 */
async function fetchServers(client: ProglogClient) {
  const [servers, members] = await Promise.all([
    client.servers(),
    client.members().catch((error) => {
      // A client may be allowed to list servers but not gossip members.
      if (isProglogError(error, "permission_denied")) return [];
      throw error;
    }),
  ]);
  const states = new Map(members.map(({ name, status }) => [name, status]));
  return { servers, getGossipState: (id: string) => states.get(id) };
}
