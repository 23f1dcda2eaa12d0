/**
 * The registry of top-level commands. Each command is imported on demand, so
 * that an agent does not load client code and a client does not load agent code.
 */
import type { AnyCommand } from "./options/commander.ts";

const COMMANDS: ReadonlyMap<string, () => Promise<AnyCommand>> = new Map([
  [
    "certs",
    async () => (await import("./commands/security/certs.ts")).certsCommand(),
  ],
  [
    "invite",
    async () => (await import("./commands/invite/invite.ts")).inviteCommand(),
  ],
  [
    "config",
    async () => (await import("./commands/agent/config.ts")).configCommand(),
  ],
  [
    "context",
    async () => (await import("./commands/agent/context.ts")).contextCommand(),
  ],
  [
    "agent",
    async () => (await import("./commands/agent/agent.ts")).agentCommand(),
  ],
  [
    "produce",
    async () =>
      (await import("./commands/records/produce.ts")).produceCommand(),
  ],
  [
    "consume",
    async () =>
      (await import("./commands/records/consume.ts")).consumeCommand(),
  ],
  ["get", async () => (await import("./commands/records/get.ts")).getCommand()],
  [
    "transact",
    async () =>
      (await import("./commands/transactions/transact.ts")).transactCommand(),
  ],
  [
    "work",
    async () => (await import("./commands/queues/work.ts")).workCommand(),
  ],
  [
    "queues",
    async () => (await import("./commands/queues/queues.ts")).queuesCommand(),
  ],
  ["copy", async () => (await import("./commands/copy/copy.ts")).copyCommand()],
  [
    "topics",
    async () => (await import("./commands/topics/topics.ts")).topicsCommand(),
  ],
  [
    "groups",
    async () => (await import("./commands/topics/groups.ts")).groupsCommand(),
  ],
  [
    "transactions",
    async () =>
      (await import("./commands/transactions/transactions.ts"))
        .transactionsCommand(),
  ],
  [
    "cursors",
    async () => (await import("./commands/logs/cursors.ts")).cursorsCommand(),
  ],
  [
    "servers",
    async () =>
      (await import("./commands/cluster/servers.ts")).serversCommand(),
  ],
  [
    "status",
    async () => (await import("./commands/monitor/status.ts")).statusCommand(),
  ],
  ["top", async () => (await import("./commands/monitor/top.ts")).topCommand()],
  [
    "health",
    async () => (await import("./commands/monitor/health.ts")).healthCommand(),
  ],
  [
    "explain",
    async () =>
      (await import("./commands/monitor/explain.ts")).explainCommand(),
  ],
  [
    "doctor",
    async () => (await import("./commands/monitor/doctor.ts")).doctorCommand(),
  ],
  [
    "usage",
    async () => (await import("./commands/monitor/usage.ts")).usageCommand(),
  ],
  [
    "members",
    async () =>
      (await import("./commands/cluster/members.ts")).membersCommand(),
  ],
  [
    "transfer-leader",
    async () =>
      (await import("./commands/cluster/transfer_leader.ts"))
        .transferLeaderCommand(),
  ],
  [
    "force-election",
    async () =>
      (await import("./commands/cluster/force_election.ts"))
        .forceElectionCommand(),
  ],
  [
    "dismiss-loss",
    async () =>
      (await import("./commands/cluster/force_election.ts"))
        .dismissLossCommand(),
  ],
  [
    "remove",
    async () => (await import("./commands/cluster/remove.ts")).removeCommand(),
  ],
  [
    "drain",
    async () => (await import("./commands/cluster/drain.ts")).drainCommand(),
  ],
  [
    "leave",
    async () => (await import("./commands/cluster/leave.ts")).leaveCommand(),
  ],
  ["trim", async () => (await import("./commands/logs/trim.ts")).trimCommand()],
  [
    "storage",
    async () =>
      (await import("./commands/storage/storage.ts")).storageCommand(),
  ],
  [
    "backup",
    async () => (await import("./commands/backup/backup.ts")).backupCommand(),
  ],
  [
    "restore",
    async () => (await import("./commands/backup/restore.ts")).restoreCommand(),
  ],
  [
    "recover",
    async () =>
      (await import("./commands/offline/recover.ts")).recoverCommand(),
  ],
  [
    "gossip",
    async () => (await import("./commands/security/gossip.ts")).gossipCommand(),
  ],
  [
    "feature-level",
    async () =>
      (await import("./commands/cluster/feature_level.ts"))
        .featureLevelCommand(),
  ],
  ["dev", async () => (await import("./commands/agent/dev.ts")).devCommand()],
  [
    "bench",
    async () => (await import("./commands/bench/bench.ts")).benchCommand(),
  ],
  ["logs", async () => (await import("./commands/logs/logs.ts")).logsCommand()],
  ["log", async () => (await import("./commands/offline/log.ts")).logCommand()],
  [
    "console",
    async () => (await import("./console/command.ts")).consoleCommand(),
  ],
  [
    "log-level",
    async () =>
      (await import("./commands/cluster/log_level.ts")).logLevelCommand(),
  ],
  [
    "tokens",
    async () => (await import("./commands/security/tokens.ts")).tokensCommand(),
  ],
  [
    "users",
    async () => (await import("./commands/access/users.ts")).usersCommand(),
  ],
  [
    "access",
    async () => (await import("./commands/access/access.ts")).accessCommand(),
  ],
  ["help", async () => (await import("./commands/help/help.ts")).helpCommand()],
  [
    "completion",
    async () =>
      (await import("./commands/help/completion.ts")).completionCommand(),
  ],
]);

/** Reports whether `name` is a top-level command. */
export function isCommandName(name: string | undefined): name is string {
  return name !== undefined && COMMANDS.has(name);
}

/**
 * Loads the named command, or all commands if `name` is undefined. An unknown
 * name loads none.
 */
export async function loadCommands(name?: string): Promise<AnyCommand[]> {
  const loaders = name === undefined
    ? [...COMMANDS.values()]
    : [COMMANDS.get(name)];
  return await Promise.all(loaders.flatMap((load) => load?.() ?? []));
}
