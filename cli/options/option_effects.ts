/**
 * The combinations in which a flag would have no effect, and is therefore refused.
 * Unlike `conflicts()`, these rules also see options from the environment and the config
 * file, and can require another option.
 */
import type { AnyCommand } from "./commander.ts";
import { commandPath, findOption, isActiveOption } from "./options.ts";

/** A rule that says when options have no effect. All names are without dashes. */
export interface IneffectiveRule {
  /** The path of the command. If undefined, the rule applies to every command. */
  readonly command?: string;
  readonly options: readonly string[];
  /** Whether `options` have no effect with one of `others`, or without all of them. */
  readonly when: "with" | "without";
  readonly others: readonly string[];
}

/** The combinations in which an option has no effect. */
export const INEFFECTIVE_RULES: readonly IneffectiveRule[] = [
  {
    options: [
      "as",
      "tls-cert-file",
      "tls-key-file",
      "tls-ca-file",
      "token-file",
    ],
    when: "with",
    others: ["insecure"],
  },
  { options: ["as"], when: "with", others: ["tls-cert-file"] },
  {
    command: "agent",
    options: [
      "acl-model-file",
      "acl-policy-file",
      "tokens-file",
      "server-tls-cert-file",
      "server-tls-key-file",
      "server-tls-ca-file",
      "peer-tls-cert-file",
      "peer-tls-key-file",
      "peer-tls-ca-file",
    ],
    when: "with",
    others: ["insecure"],
  },
  {
    command: "agent",
    options: [
      "advertise-kafka-addr",
      "kafka-offload",
      "kafka-rack",
      "kafka-session-lifetime",
    ],
    when: "without",
    others: ["kafka-addr", "kafka-env"],
  },
  {
    command: "agent",
    options: ["trace-percent"],
    when: "without",
    others: ["otlp-endpoint"],
  },
  {
    command: "agent",
    options: ["join-timeout"],
    when: "without",
    others: ["join", "start-join-addrs"],
  },
  {
    command: "console",
    options: ["behind-proxy", "server-tls-cert-file", "server-tls-key-file"],
    when: "without",
    others: ["login"],
  },
  {
    command: "console",
    options: ["proxy-hops"],
    when: "without",
    others: ["behind-proxy"],
  },
  {
    command: "console",
    options: ["as", "tls-cert-file", "tls-key-file", "token-file"],
    when: "with",
    others: ["login"],
  },
  {
    command: "produce",
    options: ["batch"],
    when: "with",
    others: ["tombstone"],
  },
  {
    command: "produce",
    options: ["skip-invalid", "allow-repeats"],
    when: "without",
    others: ["follow"],
  },
  {
    command: "consume",
    options: ["ack-every"],
    when: "without",
    others: ["cursor", "group"],
  },
  {
    command: "consume",
    options: ["allow-missed-deletions"],
    when: "without",
    others: ["offset"],
  },
  {
    command: "consume",
    options: ["exec-batch"],
    when: "without",
    others: ["exec"],
  },
  {
    command: "consume",
    options: ["consistency"],
    when: "with",
    others: ["cursor", "group"],
  },
  {
    command: "work",
    options: [
      "queue",
      "workers",
      "by-key",
      "max-attempts",
      "retry-after",
      "job-timeout",
      "lease",
    ],
    when: "with",
    others: ["requeue"],
  },
  {
    command: "status",
    options: ["http-addr"],
    when: "without",
    others: ["live"],
  },
  {
    command: "status",
    options: ["wait"],
    when: "with",
    others: ["live", "watch"],
  },
  {
    command: "status",
    options: ["watch", "addr", "json"],
    when: "with",
    others: ["live"],
  },
  {
    command: "repair discarded",
    options: ["dry-run", "yes"],
    when: "without",
    others: ["delete"],
  },
  {
    command: "backup restore",
    options: ["addr", "cluster-id"],
    when: "with",
    others: ["data-dir"],
  },
  // These conflict as flags, but `others` may come from the environment or a file.
  { command: "consume", options: ["raw"], when: "with", others: ["json"] },
  {
    command: "consume",
    options: ["since"],
    when: "with",
    others: ["cursor"],
  },
  {
    command: "work",
    options: ["exec", "to"],
    when: "with",
    others: ["requeue"],
  },
];

/**
 * Returns a message for each option on the command line that has no effect. Other
 * sources cause none, because all commands share them.
 */
export function findIneffectiveOptions(command: AnyCommand): string[] {
  const path = commandPath(command);
  const problems = INEFFECTIVE_RULES.flatMap((rule) => {
    if ((rule.command ?? path) !== path) return [];
    const present = rule.others.find((name) => isSet(command, name));
    if ((present !== undefined) !== (rule.when === "with")) return [];
    const others = present ?? rule.others.join(" or --");
    return rule.options.filter((name) =>
      readOption(command, name).source === "cli"
    )
      .map((name) => `--${name} has no effect ${rule.when} --${others}`);
  });
  if (problems.length > 0) return problems;
  return command.options.filter((option) =>
    !isActiveOption(command, option) &&
    readOption(command, option.name()).source === "cli"
  ).map(({ long }) => `${long} has no effect with these arguments`);
}

/** Reports whether the user has set an option, to a value other than false. */
function isSet(command: AnyCommand, name: string): boolean {
  const { source = "default", value } = readOption(command, name);
  return source !== "default" && value !== false;
}

function readOption(
  command: AnyCommand,
  name: string,
): { readonly source: string | undefined; readonly value: unknown } {
  const key = findOption(command, name)?.attributeName() ?? "";
  return {
    source: command.getOptionValueSource(key),
    value: command.getOptionValue(key),
  };
}
