/**
 * The released spellings that the manual no longer teaches. Each keeps working
 * without a warning, but is hidden from the help, the completions and the hints.
 */

/** A hidden command and the command that is taught in its place. */
export interface FormerCommand {
  /** The words that select the command, such as "storage pack". */
  readonly path: string;
  readonly successor: string;
  /**
   * "alias" if the two commands share their options and results. A "replaced"
   * command keeps its own, and its successor serves the same purpose.
   */
  readonly kind: "alias" | "replaced";
}

/** All former commands. Subcommands that are not listed follow their parent. */
export const FORMER_COMMANDS: readonly FormerCommand[] = [
  ...aliases({
    "health": "status --check",
    "explain": "doctor history",
    "top": "cluster top",
    "usage": "cluster usage",
    "servers": "cluster servers",
    "members": "cluster members",
    "transfer-leader": "cluster transfer-leader",
    "drain": "cluster drain",
    "remove": "cluster remove",
    "leave": "cluster leave",
    "gossip": "cluster gossip",
    "feature-level": "cluster feature-level",
    "log-level": "cluster log-level",
    "transactions": "cluster transactions",
    "bench": "cluster bench",
    "restore": "backup restore",
    "storage status": "backup status",
    "storage enable": "backup enable",
    "storage set": "backup set",
    "storage pack": "cluster pack",
    "storage verify": "backup verify",
    "storage fork": "repair fork",
    "storage claim": "repair claim",
    "storage accept-loss": "repair accept-loss",
    "storage reset-backup": "repair reset-backup",
    "recover": "repair recover",
    "force-election": "repair force-election",
    "dismiss-loss": "repair dismiss-loss",
    "log verify": "repair verify",
    "log repair": "repair log",
    "log dump": "repair dump",
    "log discarded": "repair discarded",
    "log upgrade": "repair upgrade",
    "context": "config context",
    "certs register": "users cert add",
    "certs revoke": "users cert revoke",
  }),
  ...replaced({
    "storage": "backup status",
    "log": "repair",
    "logs": "topics",
    "trim": "topics trim",
    "cursors": "groups",
    "tokens": "users token",
    "certs issue": "invite client",
    "certs bundle": "invite node",
  }),
];

/** A command with the commands above it, up to the program. */
interface NestedCommand {
  readonly parent: NestedCommand | null;
  name(): string;
}

/** Reports whether a command belongs to a replaced one, which keeps its released output. */
export function isReplaced(command: NestedCommand): boolean {
  const { parent } = command;
  if (parent?.parent) return isReplaced(parent);
  return FORMER_COMMANDS.some(({ path, kind }) =>
    kind === "replaced" && path === command.name()
  );
}

function aliases(rows: Record<string, string>): FormerCommand[] {
  return Object.entries(rows)
    .map(([path, successor]) => ({ path, successor, kind: "alias" }));
}

function replaced(rows: Record<string, string>): FormerCommand[] {
  return aliases(rows).map((row) => ({ ...row, kind: "replaced" }));
}

/**
 * Returns the taught path of an alias, without flags: "cluster gossip keys" for
 * "gossip keys". Any other path is returned as it is.
 */
export function resolveAlias(path: string): string {
  const alias = FORMER_COMMANDS.find((former) =>
    former.kind === "alias" && `${path} `.startsWith(`${former.path} `)
  );
  if (alias === undefined) return path;
  return alias.successor.replace(/ --.*/, "") + path.slice(alias.path.length);
}
