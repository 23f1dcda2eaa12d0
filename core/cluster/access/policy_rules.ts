/** Parses the rules of policy.csv, and converts them to the grants that correspond to them. */
import type { Permission } from "./notation.ts";
import type {
  Grant,
  NamePattern,
  Principal,
  ResourceSelector,
} from "./types.ts";

/** The fields of a "p" rule. */
export interface PolicyRule {
  readonly subject: string;
  readonly object: string;
  readonly action: string;
}

/** The resources that a rule selects. `log` and `name` may end in "*". */
export interface ResourcePattern {
  readonly kind: string;
  readonly log: string;
  readonly name: string;
}

/** Ignores case, because spreadsheets capitalize the first letter of a cell. */
const RESOURCE_OBJECT = /^(group|transaction|cursor|queue):(.*)$/i;
/** The kinds of resources that belong to no log, and whose names may contain colons. */
export const KAFKA_KINDS: readonly string[] = ["group", "transaction"];

/**
 * Parses "group:NAME", "transaction:NAME", "cursor:[LOG:]NAME" or "queue:[LOG:]NAME".
 * Returns undefined for any other object.
 */
export function parseResourcePattern(
  object: string,
): ResourcePattern | undefined {
  const [, prefix, rest = ""] = RESOURCE_OBJECT.exec(object) ?? [];
  if (prefix === undefined) return undefined;
  const kind = prefix.toLowerCase();
  const colon = KAFKA_KINDS.includes(kind) ? -1 : rest.indexOf(":");
  const log = colon < 0 ? "*" : rest.slice(0, colon);
  return { kind, log, name: rest.slice(colon + 1) };
}

/** Returns the grant that corresponds to a rule, in a policy that has the given roles. */
export function toGrant(rule: PolicyRule, roles: ReadonlySet<string>): Grant {
  const { subject } = rule;
  const principal: Principal = subject === "*"
    ? { kind: "everyone", name: "" }
    : { kind: roles.has(subject) ? "role" : "user", name: subject };
  return { kind: "grant", principal, ...toPermission(rule), effect: "allow" };
}

/** Returns the action and the resources of a rule. */
export function toPermission(rule: PolicyRule): Permission {
  const action = rule.action === "*" ? "all" : rule.action as Grant["action"];
  return { resource: toSelector(rule), action };
}

/** Returns the resources that a rule selects. */
export function toSelector({ object }: PolicyRule): ResourceSelector {
  const pattern = parseResourcePattern(object);
  if (pattern === undefined) return { kind: "log", ...toPattern(object) };
  const kind = pattern.kind as ResourceSelector["kind"];
  const hasLog = kind === "cursor" || kind === "queue";
  return {
    kind,
    ...toPattern(pattern.name),
    ...(hasLog && { log: toPattern(pattern.log) }),
  };
}

function toPattern(text: string): NamePattern {
  return { name: text.replace(/\*$/, ""), isPrefix: text.endsWith("*") };
}
