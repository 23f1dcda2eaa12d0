/**
 * The registry of commands. Each command is imported on demand, so that an agent
 * does not load client code, and a subcommand does not load its siblings.
 */
import { assert } from "../core/assert.ts";
import { type AnyCommand, Command, Option } from "./options/commander.ts";
import { findHelpGroup } from "./options/help_format.ts";
import {
  commandLineOnly,
  defineCommand,
  findOption,
} from "./options/options.ts";

type Loader = () => Promise<AnyCommand>;

/** A command that only contains other commands. */
interface Group {
  readonly summary: string;
  readonly examples: readonly string[];
  /** The subcommand that runs if the command line names none. */
  readonly defaultCommand?: string;
}

/**
 * The commands by path, in the order of the help. A loaded command may have more
 * subcommands than are listed here.
 */
const COMMANDS: Readonly<Record<string, Group | Loader>> = {
  "produce": async () =>
    (await import("./commands/records/produce.ts")).produceCommand(),
  "consume": async () =>
    (await import("./commands/records/consume.ts")).consumeCommand(),
  "get": async () => (await import("./commands/records/get.ts")).getCommand(),
  "transact": async () =>
    (await import("./commands/transactions/transact.ts")).transactCommand(),
  "copy": async () => (await import("./commands/copy/copy.ts")).copyCommand(),
  "console": async () =>
    (await import("./console/command.ts")).consoleCommand(),
  "work": async () => (await import("./commands/queues/work.ts")).workCommand(),
  "queues": async () =>
    (await import("./commands/queues/queues.ts")).queuesCommand(),
  "topics": async () =>
    (await import("./commands/topics/topics.ts")).topicsCommand(),
  "groups": async () =>
    (await import("./commands/topics/groups.ts")).groupsCommand(),
  "status": async () =>
    (await import("./commands/monitor/status.ts")).statusCommand(),
  "doctor": async () =>
    (await import("./commands/monitor/doctor.ts")).doctorCommand(),
  "doctor history": async () =>
    (await import("./commands/monitor/explain.ts")).historyCommand(),
  "dev": async () => (await import("./commands/agent/dev.ts")).devCommand(),
  "agent": async () =>
    (await import("./commands/agent/agent.ts")).agentCommand(),
  "invite": async () =>
    (await import("./commands/invite/invite.ts")).inviteCommand(),
  "certs": async () =>
    (await import("./commands/security/certs.ts")).certsCommand(),
  "users": async () =>
    (await import("./commands/access/users.ts")).usersCommand(),
  "users cert": {
    summary: "register and revoke client certificates",
    examples: ["proglog users cert revoke alice"],
  },
  "users cert add": async () =>
    (await import("./commands/access/certificates.ts"))
      .addCertificateCommand(),
  "users cert revoke": async () =>
    (await import("./commands/access/certificates.ts"))
      .revokeCertificateCommand(),
  "access": async () =>
    (await import("./commands/access/access.ts")).accessCommand(),
  "tokens": async () =>
    (await import("./commands/security/tokens.ts")).tokensCommand(),
  "config": async () =>
    (await import("./commands/agent/config.ts")).configCommand(),
  "config context": async () =>
    (await import("./commands/agent/context.ts")).contextCommand(),
  "cluster": {
    summary: "watch and change the cluster and its nodes",
    examples: ["proglog cluster top", "proglog cluster servers"],
  },
  "cluster top": async () =>
    (await import("./commands/monitor/top.ts")).topCommand(),
  "cluster usage": async () =>
    (await import("./commands/monitor/usage.ts")).usageCommand(),
  "cluster servers": async () =>
    (await import("./commands/cluster/members.ts")).serversCommand(),
  "cluster members": async () =>
    (await import("./commands/cluster/members.ts")).membersCommand(),
  "cluster transfer-leader": async () =>
    (await import("./commands/cluster/nodes.ts"))
      .transferLeaderCommand(),
  "cluster drain": async () =>
    (await import("./commands/cluster/nodes.ts")).drainCommand(),
  "cluster remove": async () =>
    (await import("./commands/cluster/nodes.ts")).removeCommand(),
  "cluster leave": async () =>
    (await import("./commands/cluster/nodes.ts")).leaveCommand(),
  "cluster gossip": async () =>
    (await import("./commands/security/gossip.ts")).gossipCommand(),
  "cluster feature-level": async () =>
    (await import("./commands/cluster/feature_level.ts"))
      .featureLevelCommand(),
  "cluster log-level": async () =>
    (await import("./commands/cluster/log_level.ts")).logLevelCommand(),
  "cluster transactions": async () =>
    (await import("./commands/transactions/transactions.ts"))
      .transactionsCommand(),
  "cluster pack": async () =>
    (await import("./commands/storage/pack.ts")).packCommand(),
  "cluster bench": async () =>
    (await import("./commands/bench/bench.ts")).benchCommand(),
  "backup": {
    summary: "back up to a file or an archive, and restore",
    examples: [
      "proglog backup monday.backup",
      "proglog backup enable --archive s3://my-bucket/proglog",
      "proglog backup restore monday.backup",
    ],
    defaultCommand: "take",
  },
  "backup take": async () =>
    (await import("./commands/backup/backup.ts")).takeCommand(),
  "backup enable": async () =>
    (await import("./commands/storage/storage.ts")).enableCommand(),
  "backup status": async () =>
    (await import("./commands/storage/storage_status.ts")).statusCommand(),
  "backup set": async () =>
    (await import("./commands/storage/storage.ts")).setCommand(),
  "backup verify": async () =>
    (await import("./commands/backup/backup.ts")).verifyCommand(),
  "backup restore": async () =>
    (await import("./commands/backup/restore.ts")).restoreCommand(),
  "repair": {
    summary: "recover from lost nodes and damaged data",
    examples: ["proglog repair verify ~/.local/state/proglog"],
  },
  "repair verify": async () =>
    (await import("./commands/offline/log.ts")).verifyCommand(),
  "repair log": async () =>
    (await import("./commands/offline/log.ts")).repairCommand(),
  "repair dump": async () =>
    (await import("./commands/offline/log.ts")).dumpCommand(),
  "repair discarded": async () =>
    (await import("./commands/offline/log_discarded.ts")).discardedCommand(),
  "repair upgrade": async () =>
    (await import("./commands/offline/log.ts")).upgradeCommand(),
  "repair force-election": async () =>
    (await import("./commands/cluster/force_election.ts"))
      .forceElectionCommand(),
  "repair dismiss-loss": async () =>
    (await import("./commands/cluster/force_election.ts"))
      .dismissLossCommand(),
  "repair recover": async () =>
    (await import("./commands/offline/recover.ts")).recoverCommand(),
  "repair accept-loss": async () =>
    (await import("./commands/storage/repair.ts")).acceptLossCommand(),
  "repair fork": async () =>
    (await import("./commands/storage/repair.ts")).forkCommand(),
  "repair claim": async () =>
    (await import("./commands/storage/repair.ts")).claimCommand(),
  "repair reset-backup": async () =>
    (await import("./commands/storage/repair.ts")).resetBackupCommand(),
  "help": async () => (await import("./commands/help/help.ts")).helpCommand(),
  "completion": async () =>
    (await import("./commands/help/completion.ts")).completionCommand(),
};

/** Reports whether `name` is a top-level command. */
export function isCommandName(name: string | undefined): name is string {
  return name !== undefined && listSubcommands("").includes(name);
}

/**
 * Adds the named top-level command to `program`, or all commands if `name` is
 * undefined. An unknown name adds none. If `args`, the words after the name, are
 * given, only the subcommand that they select is loaded.
 */
export async function addCommands(
  program: AnyCommand,
  name?: string,
  args?: readonly string[],
): Promise<void> {
  const names = listSubcommands("").filter((it) => it === (name ?? it));
  const commands = await Promise.all(names.map((path) => load(path, args)));
  for (const command of commands) {
    command.helpGroup(findHelpGroup(command.name()));
    acceptYes(command);
    program.addCommand(command);
  }
}

/** Loads the command at `path`, with the subcommands that `args` need. */
async function load(
  path: string,
  args: readonly string[] | undefined,
): Promise<AnyCommand> {
  const name = path.slice(path.lastIndexOf(" ") + 1);
  const entry = COMMANDS[path];
  assert(entry !== undefined, "a listed command has an entry");
  const isGroup = typeof entry !== "function";
  const command = isGroup
    ? defineCommand(name, entry)
    : (await entry()).name(name);
  const defaultName = isGroup ? entry.defaultCommand : undefined;
  const names = listSubcommands(path);
  // The help of a group needs the summaries of all its subcommands.
  const needsAll = args === undefined || args.includes("--help") ||
    args.includes("-h") ||
    (isGroup && defaultName === undefined && !names.includes(args[0] ?? ""));
  for (const childName of names) {
    const childPath = `${path} ${childName}`;
    const position = args?.indexOf(childName) ?? -1;
    const mayRun = position >= 0 ||
      (childName === defaultName && !names.includes(args?.[0] ?? ""));
    // Usage errors need only the names of the other subcommands.
    const child = needsAll || mayRun
      ? await load(childPath, needsAll ? undefined : args.slice(position + 1))
      : new Command(childName);
    command.addCommand(child, { isDefault: childName === defaultName });
  }
  return command;
}

/**
 * Adds a hidden --yes to the subcommands and deletions of a tree that lack the option, so
 * that a script can pass it to every administrative change. A command with subcommands is
 * left out, because it would consume their --yes.
 */
function acceptYes(command: AnyCommand): void {
  // A top-level command has no parent yet.
  const isSubcommand = command.parent !== null && command.commands.length === 0;
  const isDeletion = ["delete", "remove", "revoke"].includes(command.name()) ||
    findOption(command, "delete") !== undefined;
  if (
    (isSubcommand || isDeletion) && findOption(command, "yes") === undefined
  ) {
    const option = new Option("--yes", "do not ask for confirmation");
    command.addOption(commandLineOnly(option).hideHelp());
  }
  command.commands.forEach(acceptYes);
}

/** Returns the names of the registered commands directly below `path`. */
function listSubcommands(path: string): string[] {
  const prefix = path === "" ? "" : `${path} `;
  return Object.keys(COMMANDS).filter((other) => other.startsWith(prefix))
    .map((other) => other.slice(prefix.length))
    .filter((name) => !name.includes(" "));
}
