/**
 * Finds the grants that select a resource. A lookup is a few binary searches in the
 * sorted tables, so nothing has to be rebuilt after a change.
 */
import { getEntryKey, joinKey } from "./codec.ts";
import { SortedTable } from "./sorted_table.ts";
import type {
  Grant,
  GrantLookup,
  GrantQuery,
  GrantSet,
  NamePattern,
  Principal,
  PrincipalGrants,
} from "./types.ts";

/** Matches a name or prefix that selects partitions, and captures their topic. */
const PARTITION_NAME = /^(.+)\/(?:[1-9]\d*)?$/;

/** The number of cached lookups of one index, whose keys are chosen by clients. */
const CACHED_LOOKUPS_MAX = 100_000;
const CACHED_NAME_CHARS_MAX = 256;
const NO_GRANTS: readonly Grant[] = [];

/** Reports whether a pattern selects a name. */
export function matchesPattern(pattern: NamePattern, name: string): boolean {
  return pattern.isPrefix
    ? name.startsWith(pattern.name)
    : name === pattern.name;
}

/** Reports whether some name is selected by both patterns. */
export function overlaps(a: NamePattern, b: NamePattern): boolean {
  return matchesPattern(a, b.name) || matchesPattern(b, a.name);
}

/** Reports whether `outer` selects every name that `inner` selects. */
export function covers(outer: NamePattern, inner: NamePattern): boolean {
  return matchesPattern(outer, inner.name) &&
    (outer.isPrefix || !inner.isPrefix);
}

/** The index of one version of the grants. It must not be read before its last change. */
export class GrantIndex implements GrantLookup {
  readonly #grants: SortedTable<Grant>;
  readonly #denialsByPrincipal: SortedTable<Grant>;
  /** The denials and the reservations, by effect and resource. */
  readonly #byResource: SortedTable<Grant>;
  readonly #principals = new Map<string, PrincipalGrants>();
  readonly #cache = new LookupCache();
  readonly denials: GrantSet;
  readonly reservations: GrantSet;

  /** Creates the index of an empty table, or of a copy of the table of `source`. */
  constructor(grants: SortedTable<Grant>, source?: GrantIndex) {
    this.#grants = grants;
    this.#denialsByPrincipal = source
      ? source.#denialsByPrincipal.fork()
      : new SortedTable<Grant>(getEntryKey);
    this.#byResource = source
      ? source.#byResource.fork()
      : new SortedTable(getResourceKey);
    this.denials = this.#select(this.#byResource, joinKey("deny"), "deny");
    this.reservations = this.#select(
      this.#byResource,
      joinKey("allow"),
      "allow",
    );
  }

  get({ kind, name }: Principal): PrincipalGrants | undefined {
    const prefix = joinKey(kind, name);
    let grants = this.#principals.get(prefix);
    if (grants !== undefined) return grants;
    if (this.#grants.findFirstKey(prefix) === undefined) return undefined;
    grants = {
      allow: this.#select(this.#grants, prefix, "allow"),
      deny: this.#select(this.#denialsByPrincipal, prefix, "deny"),
    };
    this.#principals.set(prefix, grants);
    return grants;
  }

  /** Records a change of the table. */
  update(method: "put" | "remove", grant: Grant): void {
    const isDenial = grant.effect === "deny";
    if (isDenial) this.#denialsByPrincipal[method](grant);
    if (isDenial || canReserve(grant)) this.#byResource[method](grant);
  }

  #select(
    table: SortedTable<Grant>,
    prefix: string,
    effect: Grant["effect"],
  ): GrantSet {
    return new RangeSet({ table, prefix, effect, cache: this.#cache });
  }
}

/** The rows of a table whose keys consist of `prefix`, a resource and other fields. */
interface GrantRange {
  readonly table: SortedTable<Grant>;
  readonly prefix: string;
  readonly effect: Grant["effect"];
  readonly cache: LookupCache;
}

type Lookups = Map<string, readonly Grant[]>;

/** The grants of a range. */
class RangeSet implements GrantSet {
  readonly #range: GrantRange;
  /** The results for logs, which every append needs. */
  readonly #logs: Lookups = new Map();
  readonly #partitions: Lookups = new Map();
  #isStandalone: boolean | undefined;

  constructor(range: GrantRange) {
    this.#range = range;
  }

  get isUsed(): boolean {
    return this.#range.table.findFirstKey(this.#range.prefix) !== undefined;
  }

  get isStandalone(): boolean {
    return this.#isStandalone ??= ["cluster", "group", "log", "transaction"]
      .some((kind) => !this.scan(joinKey(kind)).next().done);
  }

  *scan(start = ""): Generator<Grant> {
    const { table, prefix, effect } = this.#range;
    if (table.findFirstKey(prefix + start) === undefined) return;
    for (const [grant, key] of table.scan(prefix + start)) {
      if (!key.startsWith(prefix + start)) return;
      if (grant.effect === effect) yield grant;
    }
  }

  find(
    query: GrantQuery,
    predicate: (grant: Grant) => boolean,
  ): Grant | undefined {
    if (query.kind !== "log") return this.#search(query).find(predicate);
    const grants = this.#logs.get(query.name) ??
      this.#range.cache.add(this.#logs, query.name, this.#search(query));
    return grants.find(predicate);
  }

  listForPartitions(topic: string): readonly Grant[] {
    const cached = this.#partitions.get(topic);
    if (cached !== undefined) return cached;
    const grants = this.scan(`${joinKey("log")}${topic}/`).filter((
      { resource },
    ) => PARTITION_NAME.exec(resource.name)?.[1] === topic).toArray();
    return this.#range.cache.add(this.#partitions, topic, grants);
  }

  #search({ kind, name, log }: GrantQuery): readonly Grant[] {
    const { table, prefix, effect } = this.#range;
    const start = prefix + joinKey(kind);
    const names = this.#findPrefixes(start, name).flatMap((found) => {
      const flags = found === name ? [0, 1] : [1];
      return flags.map((isPrefix) => start + joinKey(found, isPrefix));
    });
    const keys = log === undefined ? names : names.flatMap((key) => [
      joinKey(`${key}0${log}`),
      ...this.#findPrefixes(`${key}1`, log).map((found) =>
        joinKey(`${key}1${found}`)
      ),
    ]);
    const grants = keys.flatMap((key) => table.list(key))
      .filter((grant) => grant.effect === effect);
    return grants.length === 0 ? NO_GRANTS : grants;
  }

  /** Returns the prefixes of `name` that occur as the field after `start` in a key. */
  #findPrefixes(start: string, name: string): string[] {
    const found: string[] = [];
    for (let length = 0; length <= name.length; length++) {
      const key = this.#range.table.findFirstKey(start + name.slice(0, length));
      if (key === undefined) break;
      const field = key.slice(start.length, key.indexOf("\0", start.length));
      // A shorter prefix would sort before this field, so the common part has none.
      while (length < field.length && field[length] === name[length]) length++;
      if (length === field.length) found.push(field);
    }
    return found;
  }
}

/** Bounds the lookups that the sets of an index cache. */
class LookupCache {
  readonly #maps = new Set<Lookups>();
  #count = 0;

  /** Caches and returns a result. When it is full, it evicts the results of one set. */
  add(map: Lookups, name: string, grants: readonly Grant[]): readonly Grant[] {
    if (name.length > CACHED_NAME_CHARS_MAX) return grants;
    if (this.#count === CACHED_LOOKUPS_MAX) {
      const oldest = this.#maps.values().next().value!;
      this.#maps.delete(oldest);
      this.#count -= oldest.size;
      oldest.clear();
    }
    // The copy does not retain the request from which the name was cut.
    this.#maps.add(map.set([...name].join(""), grants));
    this.#count += 1;
    return grants;
  }
}

/** Returns a key that has the grant's effect at its start, and the principal at its end. */
function getResourceKey(grant: Grant): string {
  const principal = joinKey(grant.principal.kind, grant.principal.name);
  return joinKey(grant.effect) + getEntryKey(grant).slice(principal.length) +
    principal;
}

/** Reports whether a grant that allows its action also reserves names. */
export function canReserve({ resource, action }: Grant): boolean {
  // "all" reserves no group, so that a broad grant cannot lock other subjects out.
  if (resource.kind !== "log") return action === "create";
  return (action === "create" || action === "all") &&
    PARTITION_NAME.test(resource.name);
}
