/**
 * Checks that a cluster goes on using the directory in which an earlier version
 * stored its packs and its continuous backup.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { type AgentProcess, until } from "../e2e/support/process.ts";
import type { Archive } from "./archive.ts";
import { checkLogs, type ClusterContents } from "./contents.ts";

/**
 * The URL of the directory. The replicated state holds it, so it is relative to
 * the agents' working directory, which is that of the extracted files.
 */
export const STORE_URL = "file:///proc/self/cwd/archive";

const NEW_LOG = "after-the-upgrade";
/** Logs that other checks change. */
const CHANGED_LOGS = /^(jobs|payments$|chat\/|ship\/)/;

/** Restores the directory into the data directory of a new node. */
export async function restoreStore(
  archive: Archive,
  node: string,
  flags: readonly string[] = [],
): Promise<void> {
  await archive.run([
    ...["backup", "restore", `file://${archive.path("archive")}`],
    ...["--data-dir", archive.path(node)],
    ...flags,
  ]);
}

/** Waits until the continuous backup has every committed entry. */
export async function untilBackedUp(
  client: ProglogClient,
  archive: Archive,
  agent: AgentProcess,
): Promise<void> {
  await client.logs.describe("default");
  await until("the continuous backup has all entries", async () => {
    const { nodes } = JSON.parse(
      await archive.call(agent, ["backup", "status", "--json"]),
    );
    const { backup } = nodes.find(({ role }) => role === "leader")?.storage ??
      {};
    return backup?.pending_entries === 0 && backup.restore_point_count > 0;
  }, 60_000);
}

/**
 * Appends, packs and backs up records. It then kills the agents, and restores the
 * old and the new records from the directory, by a replay across the upgrade.
 */
export async function checkContinuedBackup(
  { archive, agents, client }: {
    readonly archive: Archive;
    readonly agents: readonly AgentProcess[];
    readonly client: ProglogClient;
  },
  { logs }: Pick<ClusterContents, "logs">,
): Promise<void> {
  const agent = agents[0]!;
  const run = (...args: string[]) => archive.call(agent, args);
  await client.logs.create(NEW_LOG);
  await client.produce("packed", { log: NEW_LOG });
  await run("cluster", "pack");
  await client.produce("not packed", { log: NEW_LOG });
  await untilBackedUp(client, archive, agent);
  await run("backup", "verify", "--deep");
  const { storage } = await client.status();
  await Promise.all(agents.map((agent) => agent.stop("SIGKILL")));

  const node = "restored-again";
  await restoreStore(archive, node, ["--cluster", storage!.prefix]);
  const restored = await archive.start([node]);
  await using reader = await archive.client(restored);
  const unchanged = Object.entries(logs).filter(([name]) =>
    !CHANGED_LOGS.test(name)
  );
  await checkLogs(reader, Object.fromEntries(unchanged));
  assert.deepEqual(
    await Array.fromAsync(
      reader.records({ log: NEW_LOG }),
      ({ value }) => new TextDecoder().decode(value),
    ),
    ["packed", "not packed"],
  );
  await restored[0]!.stop("SIGTERM");
}
