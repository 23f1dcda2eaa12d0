/** Converts policy.csv to replicated entries that make the same decisions. */
import { getUseAction, type PolicyLine } from "../../core/actions.ts";
import { getEntryKey } from "../../core/cluster/access/codec.ts";
import { covers, overlaps } from "../../core/cluster/access/grant_index.ts";
import type { Permission } from "../../core/cluster/access/notation.ts";
import {
  type PolicyRule,
  toGrant,
  toPermission,
  toSelector,
} from "../../core/cluster/access/policy_rules.ts";
import type {
  AccessEntry,
  NamePattern,
  ResourceSelector,
} from "../../core/cluster/access/types.ts";
import { normalizeChange } from "../../core/cluster/access/validation.ts";
import { isProglogError } from "../../core/errors.ts";
import { type AclText, Authorizer } from "./authorizer.ts";
import { explainIneffectiveRule, PARTITION_OBJECT } from "./resource_rules.ts";

/** The number of levels of roles that Casbin follows. */
const ROLE_DEPTH_MAX = 10;
const EVERY_NAME: NamePattern = { name: "", isPrefix: true };

/** The result of `convertPolicy`. */
export interface ConvertedPolicy {
  /** The roles, followed by the memberships and grants. Empty if there are problems. */
  readonly entries: AccessEntry[];
  /** The reasons why entries cannot have the meaning of the policy. */
  readonly problems: string[];
}

/** Converts a policy. Throws `invalid_argument` if an agent would reject it. */
export async function convertPolicy(text: AclText): Promise<ConvertedPolicy> {
  const { source } = (await Authorizer.create(text)).resources;
  if (!source.hasDefaultModel) {
    const problem =
      "model.conf is not the default model, so grants cannot have the meaning of its lines. Keep the files, or write the grants with `proglog access grant`";
    return { entries: [], problems: [problem] };
  }
  const { lines } = source;
  const converter = new Converter(lines, source.roles);
  const entries = new Map<string, AccessEntry>();
  const problems: string[] = [];
  for (const line of lines.toSorted((a, b) => a.kind.localeCompare(b.kind))) {
    const converted = converter.convert(line);
    const problem = converter.findProblem(line) ?? findInvalid(converted);
    if (problem) problems.push(`line ${line.number} of the policy: ${problem}`);
    for (const entry of converted) {
      entries.set(`${entry.kind} ${getEntryKey(entry)}`, entry);
    }
  }
  if (problems.length > 0) return { entries: [], problems };
  const rank = ({ kind }: AccessEntry): number => kind === "role" ? 0 : 1;
  return {
    entries: [...entries.values()].sort((a, b) => rank(a) - rank(b)),
    problems,
  };
}

/** Converts single lines in the context of their policy. */
class Converter {
  readonly #roles: ReadonlySet<string>;
  readonly #linesBySubject: ReadonlyMap<string, PolicyLine[]>;
  readonly #reservations: readonly ResourceSelector[];

  constructor(lines: readonly PolicyLine[], roles: ReadonlySet<string>) {
    this.#roles = roles;
    this.#linesBySubject = Map.groupBy(lines, ({ subject }) => subject);
    this.#reservations = lines.filter(({ action }) => action === "create")
      .map(toSelector).filter(({ kind }) => kind !== "log");
  }

  convert(line: PolicyLine): AccessEntry[] {
    const { subject, object } = line;
    const isRole = this.#roles.has(subject);
    if (line.kind === "g") {
      // Replicated roles do not nest, so a user joins each role that it inherits.
      const roles = isRole ? [] : [...this.#findDepths(object).keys()];
      return [
        { kind: "role", name: object },
        ...roles.map((
          role,
        ) => ({ kind: "membership", subject, role } as const)),
      ];
    }
    const grant = toGrant(line, this.#roles);
    return listPermissions(line).map((permission) => ({
      ...grant,
      ...permission,
    }));
  }

  /** Returns the reason why a line would change its meaning, if any. */
  findProblem(line: PolicyLine): string | undefined {
    const { subject, object, action } = line;
    if (line.kind === "g") {
      return this.#findDepths(object).values().some((depth) =>
          depth >= ROLE_DEPTH_MAX
        )
        ? `roles are nested more than ${ROLE_DEPTH_MAX} levels deep`
        : undefined;
    }
    const reason = explainIneffectiveRule(line);
    if (reason !== undefined) return `${reason}. Correct or remove the line`;
    const resource = toSelector(line);
    if (resource.kind === "log") {
      const mayReserve = PARTITION_OBJECT.test(object) &&
        ["create", "*"].includes(action);
      return mayReserve && this.#roles.has(subject) &&
          this.#findDepths(subject).size > 1
        ? "a role that inherits another cannot reserve the names of partitions. Give the line to its users"
        : undefined;
    }
    if (object.normalize("NFD") !== object) {
      return "the line matches several Unicode forms of the name, and a grant matches one. Replace it with `proglog access grant`";
    }
    const isKafkaUse = !resource.log && action === getUseAction(resource.kind);
    return isKafkaUse && this.#wouldCreateReserved(subject, resource)
      ? `as a grant, it would also let ${subject} create a reserved ${resource.kind}. Give ${subject} "create" on the reserved names, or remove the line`
      : undefined;
  }

  /** Reports whether `used` has reserved names that a subject may not create. */
  #wouldCreateReserved(subject: string, used: ResourceSelector): boolean {
    const creatable = [...this.#findDepths(subject).keys(), "*"]
      .flatMap((name) => this.#linesBySubject.get(name) ?? [])
      .filter(({ action }) => ["create", "admin", "*"].includes(action))
      .flatMap(listPermissions).map(({ resource }) => resource)
      .filter(({ kind }) => kind === used.kind);
    return this.#reservations.some((reserved) =>
      reserved.kind === used.kind && overlaps(reserved, used) &&
      !creatable.some((own) => covers(own, reserved) || covers(own, used))
    );
  }

  /** Returns a name and the roles that it inherits, each with its distance. */
  #findDepths(start: string): Map<string, number> {
    const depths = new Map([[start, 0]]);
    for (const [name, depth] of depths) {
      for (const { kind, object } of this.#linesBySubject.get(name) ?? []) {
        if (kind === "g" && !depths.has(object)) depths.set(object, depth + 1);
      }
    }
    return depths;
  }
}

function listPermissions(rule: PolicyRule): Permission[] {
  const own = toPermission(rule);
  const { resource, action } = own;
  if (resource.kind !== "log") return [own];
  if (action === "produce" || action === "consume") {
    return [own, { resource, action: "describe-configs" }];
  }
  if (rule.object !== "*") return [own];
  const kinds = action === "create"
    ? ["cluster"] as const
    : ["cluster", "group", "transaction"] as const;
  return [
    own,
    ...kinds.map((kind) => ({ resource: { kind, ...EVERY_NAME }, action })),
  ];
}

/** Returns the reason why the cluster would reject one of some entries, if any. */
function findInvalid(entries: readonly AccessEntry[]): string | undefined {
  try {
    for (const entry of entries) normalizeChange({ operation: "put", entry });
    return undefined;
  } catch (error) {
    if (isProglogError(error, "invalid_argument")) return error.message;
    throw error;
  }
}
