/**
 * Indexes grants by principal and name. The cost of a change or a lookup does not
 * depend on the number of grants, so decisions need no cache.
 */
import type {
  Grant,
  NamePattern,
  Principal,
  ResourceSelector,
} from "./types.ts";

/** Matches a name or prefix that selects partitions, and captures their topic. */
const PARTITION_NAME = /^(.+)\/(?:[1-9]\d*)?$/;

/** The resource for which grants are looked up. Only cursors and queues have a log. */
export interface GrantQuery {
  readonly kind: ResourceSelector["kind"];
  readonly name: string;
  readonly log?: string | undefined;
}

/** The grants of one principal, by effect. */
export type PrincipalGrants = Readonly<Record<Grant["effect"], GrantSet>>;

/** Reports whether a pattern selects a name. */
export function matchesPattern(pattern: NamePattern, name: string): boolean {
  return pattern.isPrefix
    ? name.startsWith(pattern.name)
    : name === pattern.name;
}

/** The index of all grants of a state. */
export class GrantIndex {
  readonly #principals = new Map<string, PrincipalGrants>();
  /** The denials of all principals. */
  readonly denials: Set<Grant> = new Set();
  /** The grants that can reserve the name of a resource or partition. */
  readonly reservations: GrantSet = new GrantSet();

  /** Returns the grants of a principal, or undefined if it has none. */
  get({ kind, name }: Principal): PrincipalGrants | undefined {
    return this.#principals.get(`${kind}:${name}`);
  }

  /** Adds a grant that is not in the index. */
  add(grant: Grant): void {
    const { kind, name } = grant.principal;
    const grants = this.get(grant.principal) ??
      { allow: new GrantSet(), deny: new GrantSet() };
    this.#principals.set(`${kind}:${name}`, grants);
    grants[grant.effect].add(grant);
    if (grant.effect === "deny") this.denials.add(grant);
    else if (canReserve(grant)) this.reservations.add(grant);
  }

  /** Removes a grant, which must be the object that was added. */
  remove(grant: Grant): void {
    const { kind, name } = grant.principal;
    const grants = this.get(grant.principal)!;
    grants[grant.effect].remove(grant);
    if (grants.allow.size + grants.deny.size === 0) {
      this.#principals.delete(`${kind}:${name}`);
    }
    if (grant.effect === "deny") this.denials.delete(grant);
    else if (canReserve(grant)) this.reservations.remove(grant);
  }
}

/** A set of grants that can be searched by resource. */
export class GrantSet {
  /** The grants by kind and log, and then by name. */
  readonly #scopes = new PatternMap<PatternMap<Grant[]>>();
  /** The number of grants. */
  size = 0;

  add(grant: Grant): void {
    for (const [scope, pattern] of listKeys(grant.resource)) {
      this.#scopes.open(scope, () => new PatternMap())
        .open(pattern, () => []).push(grant);
    }
    this.size += 1;
  }

  remove(grant: Grant): void {
    for (const [scope, pattern] of listKeys(grant.resource)) {
      const names = this.#scopes.get(scope)!;
      const grants = names.get(pattern)!;
      grants.splice(grants.indexOf(grant), 1);
      if (grants.length === 0) names.delete(pattern);
      if (names.isEmpty) this.#scopes.delete(scope);
    }
    this.size -= 1;
  }

  /** Returns a grant that selects a resource and satisfies `predicate`. */
  find(
    { kind, name, log }: GrantQuery,
    predicate: (grant: Grant) => boolean,
  ): Grant | undefined {
    return this.#scopes.search(
      log === undefined ? kind : `${kind}:${log}`,
      (names) => names.search(name, (grants) => grants.find(predicate)),
    );
  }

  /** Returns the grants that select names like "TOPIC/1", but not the topic. */
  listForPartitions(topic: string): readonly Grant[] {
    return this.#scopes.get(literal("partition"))?.get(literal(topic)) ?? [];
  }

  /** Reports whether there is a grant for a kind of resource that belongs to no log. */
  hasKind(kind: ResourceSelector["kind"]): boolean {
    return this.#scopes.get(literal(kind)) !== undefined;
  }
}

function canReserve({ resource, action }: Grant): boolean {
  // "all" reserves no group, so that a broad grant cannot lock other subjects out.
  if (resource.kind !== "log") return action === "create";
  return (action === "create" || action === "all") &&
    PARTITION_NAME.test(resource.name);
}

/** Returns the scopes and names under which a `GrantSet` stores a grant. */
function listKeys(resource: ResourceSelector): [NamePattern, NamePattern][] {
  const { kind, name, log = { name: "", isPrefix: true } } = resource;
  if (kind === "cursor" || kind === "queue") {
    return [[{ ...log, name: `${kind}:${log.name}` }, resource]];
  }
  const keys: [NamePattern, NamePattern][] = [[literal(kind), resource]];
  const topic = kind === "log" ? PARTITION_NAME.exec(name)?.[1] : undefined;
  if (topic !== undefined) keys.push([literal("partition"), literal(topic)]);
  return keys;
}

function literal(name: string): NamePattern {
  return { name, isPrefix: false };
}

/** A map from patterns to values. It allocates lazily, because most maps are small. */
class PatternMap<Value> {
  #literals: Map<string, Value> | undefined;
  /** The prefixes by their length. */
  #prefixes: Map<number, Map<string, Value>> | undefined;

  get isEmpty(): boolean {
    return !this.#literals?.size && !this.#prefixes?.size;
  }

  get(pattern: NamePattern): Value | undefined {
    return this.#findTable(pattern)?.get(pattern.name);
  }

  /** Returns the value of a pattern, and creates it if necessary. */
  open(pattern: NamePattern, create: () => Value): Value {
    const { name, isPrefix } = pattern;
    const table = this.#findTable(pattern) ?? new Map<string, Value>();
    if (isPrefix) (this.#prefixes ??= new Map()).set(name.length, table);
    else this.#literals = table;
    const value = table.get(name) ?? create();
    table.set(name, value);
    return value;
  }

  delete(pattern: NamePattern): void {
    const table = this.#findTable(pattern);
    table?.delete(pattern.name);
    if (pattern.isPrefix && table?.size === 0) {
      this.#prefixes?.delete(pattern.name.length);
    }
  }

  /** Returns the first result of `visit` for the patterns that select a name. */
  search<Result>(
    name: string,
    visit: (value: Value) => Result | undefined,
  ): Result | undefined {
    const exact = this.#literals?.get(name);
    let result = exact === undefined ? undefined : visit(exact);
    if (result !== undefined || this.#prefixes === undefined) return result;
    for (const [length, table] of this.#prefixes) {
      const value = table.get(name.slice(0, length));
      result = value === undefined ? undefined : visit(value);
      if (result !== undefined) break;
    }
    return result;
  }

  #findTable({ name, isPrefix }: NamePattern): Map<string, Value> | undefined {
    return isPrefix ? this.#prefixes?.get(name.length) : this.#literals;
  }
}
