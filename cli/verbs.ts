/**
 * The verbs, in the order of the help. Each is a module that is loaded when it
 * is called: an agent starts without the code of clients, and a client without
 * that of agents.
 */
import type { AnyCommand } from "./commander.ts";

const VERBS: ReadonlyMap<string, () => Promise<AnyCommand>> = new Map([
  ["certs", async () => (await import("./certs.ts")).certsCommand()],
  ["config", async () => (await import("./config.ts")).configCommand()],
  ["agent", async () => (await import("./agent.ts")).agentCommand()],
  ["produce", async () => (await import("./produce.ts")).produceCommand()],
  ["consume", async () => (await import("./consume.ts")).consumeCommand()],
  ["work", async () => (await import("./work.ts")).workCommand()],
  ["queues", async () => (await import("./queues.ts")).queuesCommand()],
  ["copy", async () => (await import("./copy.ts")).copyCommand()],
  ["cursors", async () => (await import("./cursors.ts")).cursorsCommand()],
  ["servers", async () => (await import("./servers.ts")).serversCommand()],
  ["status", async () => (await import("./status.ts")).statusCommand()],
  ["top", async () => (await import("./top.ts")).topCommand()],
  ["health", async () => (await import("./health.ts")).healthCommand()],
  ["explain", async () => (await import("./explain.ts")).explainCommand()],
  ["doctor", async () => (await import("./doctor.ts")).doctorCommand()],
  ["members", async () => (await import("./members.ts")).membersCommand()],
  [
    "transfer-leader",
    async () => (await import("./transfer_leader.ts")).transferLeaderCommand(),
  ],
  ["remove", async () => (await import("./remove.ts")).removeCommand()],
  ["drain", async () => (await import("./drain.ts")).drainCommand()],
  ["leave", async () => (await import("./leave.ts")).leaveCommand()],
  ["trim", async () => (await import("./trim.ts")).trimCommand()],
  ["backup", async () => (await import("./backup.ts")).backupCommand()],
  ["restore", async () => (await import("./restore.ts")).restoreCommand()],
  ["recover", async () => (await import("./recover.ts")).recoverCommand()],
  ["gossip", async () => (await import("./gossip.ts")).gossipCommand()],
  [
    "feature-level",
    async () => (await import("./feature_level.ts")).featureLevelCommand(),
  ],
  ["dev", async () => (await import("./dev.ts")).devCommand()],
  ["bench", async () => (await import("./bench.ts")).benchCommand()],
  ["logs", async () => (await import("./logs.ts")).logsCommand()],
  ["log", async () => (await import("./log.ts")).logCommand()],
  ["console", async () => (await import("./console.ts")).consoleCommand()],
  ["log-level", async () => (await import("./log_level.ts")).logLevelCommand()],
  ["tokens", async () => (await import("./tokens.ts")).tokensCommand()],
  ["help", async () => (await import("./help.ts")).helpCommand()],
  [
    "completion",
    async () => (await import("./completion.ts")).completionCommand(),
  ],
]);

export function isVerb(name: string | undefined): name is string {
  return name !== undefined && VERBS.has(name);
}

/** All verbs, or the named one. */
export async function loadVerbs(name?: string): Promise<AnyCommand[]> {
  const loaders = name === undefined ? [...VERBS.values()] : [VERBS.get(name)];
  return await Promise.all(loaders.flatMap((load) => load?.() ?? []));
}
