/**
 * `proglog cluster members` lists the nodes known to gossip, including those that
 * have left or failed. `proglog cluster servers` lists the servers of the cluster
 * and marks the leader.
 */
import { SECOND_MS } from "../../../core/timing/time.ts";
import { isProglogError } from "../../../core/errors.ts";
import { formatDuration } from "../../../core/text/units.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { escapeInvisible } from "../../../core/names.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { pause } from "../../terminal/lines.ts";
import {
  printEscaped,
  printJson,
  printNotice,
  toSafeJson,
  writeOut,
} from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";

/** Creates the `proglog cluster members` command. */
export function membersCommand(): AnyCommand {
  const command = defineCommand("members", {
    summary: "list all nodes known to gossip, including stopped ones",
    examples: ["proglog cluster members", "proglog cluster members --watch"],
  });
  return addClientOptions(command)
    .option("--watch", "show every change until Ctrl-C", false)
    .action((_, cmd) => showMembers(readClientOptions(cmd), cmd.opts()));
}

const WATCH_INTERVAL_MS = 500;

async function showMembers(
  options: ClientOptions,
  { watch }: { readonly watch: boolean },
): Promise<void> {
  await withClient(options, async (client) => {
    let previousFingerprint = "";
    do {
      const members = await client.members();
      const fingerprint = JSON.stringify(
        members.map(({ name, address, status, tags }) => [
          name,
          address,
          status,
          tags,
        ]),
      );
      if (fingerprint !== previousFingerprint) {
        const lines = options.json
          ? [toSafeJson(membersToJson(members))]
          : formatMembersTable(members).map(escapeInvisible);
        if (watch && !options.json) lines.push("");
        writeOut(lines.map((line) => `${line}\n`).join(""));
      }
      previousFingerprint = fingerprint;
      if (watch) await pause(WATCH_INTERVAL_MS);
    } while (watch);
  });
}

type Members = Awaited<ReturnType<ProglogClient["members"]>>;

function membersToJson(members: Members) {
  return {
    members: members.map(({ name, address, status, tags }) => ({
      name,
      addr: address,
      status,
      tags,
    })),
  };
}

/**
 * Describes the state of a member. The node that responds counts `sinceMs` from the time
 * at which it learned of the state, so less than a second says nothing.
 */
function describeState(status: string, sinceMs: number): string {
  const state = status === "failed" ? "unreachable" : status;
  return sinceMs < SECOND_MS
    ? state
    : `${state} for at least ${formatDuration(sinceMs)}`;
}

function formatMembersTable(members: Members): string[] {
  const rows = members.map(({ name, address, status, sinceMs, tags }) => [
    name,
    address,
    // A plain Serf agent has no RPC address.
    tags["rpc_addr"] ?? "-",
    describeState(status, Number(sinceMs)),
  ]);
  return formatTable([["NODE", "GOSSIP", "RPC", "STATE"], ...rows], {
    width: outputWidth(),
    optional: ["GOSSIP", "RPC"],
  });
}

/** Creates the `proglog cluster servers` command. */
export function serversCommand(): AnyCommand {
  const command = defineCommand("servers", {
    summary: "list the nodes that serve clients, and their addresses",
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
      printNotice("this node has not joined a cluster yet");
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
