/**
 * `proglog cluster members`: lists the nodes known to gossip, including those that have
 * left or failed.
 */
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
import { toSafeJson, writeOut } from "../../terminal/output.ts";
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

function formatMembersTable(members: Members): string[] {
  const rows = members.map(({ name, address, status, sinceMs, tags }) => [
    name,
    address,
    // A plain Serf agent has no RPC address.
    tags["rpc_addr"] ?? "-",
    `${status} for ${formatDuration(Number(sinceMs))}`,
  ]);
  return formatTable([["NODE", "GOSSIP", "RPC", "STATE"], ...rows], {
    width: outputWidth(),
    optional: ["GOSSIP", "RPC"],
  });
}
