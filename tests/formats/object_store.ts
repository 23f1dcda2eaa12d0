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

/** Waits until the continuous backup has every committed entry. */
export async function untilBackedUp(
  client: ProglogClient,
  archive: Archive,
  agent: AgentProcess,
): Promise<void> {
  await client.logs.describe("default");
  await until("the continuous backup has all entries", async () => {
    const { nodes } = JSON.parse(
      await archive.call(agent, ["storage", "status", "--json"]),
    );
    const { backup } = nodes.find(({ role }) => role === "leader")?.storage ??
      {};
    return backup?.pending_entries === 0 && backup.restore_point_count > 0;
  }, 60_000);
}

/**
 * Appends, packs and backs up records, first at the stored feature level and
 * then at the highest. Finally it kills the agents, and restores the old and the
 * new records from the directory.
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
  await client.produce("packed at the old level", { log: NEW_LOG });
  await run("storage", "pack");
  await run("storage", "verify", "--deep");
  await run("feature-level", "raise", "--yes");
  await client.produce("packed at the highest level", { log: NEW_LOG });
  await run("storage", "pack");
  await client.produce("not packed", { log: NEW_LOG });
  await untilBackedUp(client, archive, agent);
  await run("storage", "verify", "--deep");
  const { storage } = await client.status();
  await Promise.all(agents.map((agent) => agent.stop("SIGKILL")));

  const node = "restored-again";
  await archive.run([
    "restore",
    STORE_URL,
    "--cluster",
    storage!.prefix,
    "--data-dir",
    archive.path(node),
  ]);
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
    ["packed at the old level", "packed at the highest level", "not packed"],
  );
  await restored[0]!.stop("SIGTERM");
}
