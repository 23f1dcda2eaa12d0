/**
 * Cluster configurations: the set of members, single-member changes to it, and
 * its history in the log. A configuration takes effect as soon as it is
 * appended. membership.ts decides when the leader may propose a change.
 */
import type { LogIndex } from "../ids.ts";
import { assert, unreachable } from "../assert.ts";

/**
 * The identity of a data directory, generated randomly on first use and stored
 * there. A node that loses its data gets a new ID, so it cannot vote under an
 * identity that has already voted or acknowledged entries.
 */
export type NodeId = string;

/** A member of a Raft group. */
export interface Member {
  readonly id: NodeId;
  /**
   * The name assigned by the operator. Different IDs may have had the same
   * name.
   */
  readonly name: string;
  /**
   * The peer address as "host:port". It is only a hint; gossip takes
   * precedence.
   */
  readonly address: string;
  /** The member's role. A learner receives the log but does not vote. */
  readonly role: "voter" | "learner";
}

/** The members of a group, sorted by ID and without duplicates. */
export interface Configuration {
  readonly members: readonly Member[];
}

/** A change that affects a single member. */
export type ConfigurationChange =
  | { readonly kind: "add_learner"; readonly member: Omit<Member, "role"> }
  | { readonly kind: "promote"; readonly id: NodeId }
  | { readonly kind: "remove"; readonly id: NodeId }
  | {
    readonly kind: "readdress";
    readonly id: NodeId;
    readonly address: string;
    /** The member's new name. If omitted, the name is unchanged. */
    readonly name?: string;
  };

/**
 * The configuration after a change, or the reason why the change is invalid.
 */
export type ChangeResult =
  | { readonly ok: true; readonly configuration: Configuration }
  | {
    readonly ok: false;
    readonly reason:
      | "already_member"
      | "unknown_member"
      | "last_voter"
      | "no_change";
  };

/** Returns a configuration of the given members, sorted by ID. */
export function makeConfiguration(members: readonly Member[]): Configuration {
  const sorted = members.toSorted((left, right) => left.id < right.id ? -1 : 1);
  return { members: sorted };
}

/** Returns the IDs of the voters in a configuration. */
export function voterIds(configuration: Configuration): readonly NodeId[] {
  return configuration.members.filter((member) => member.role === "voter")
    .map((member) => member.id);
}

/** Returns the member with the given ID, or undefined if there is none. */
export function findMember(
  configuration: Configuration,
  id: NodeId,
): Member | undefined {
  return configuration.members.find((member) => member.id === id);
}

/**
 * Returns the configuration that results from `change`. A change adds or
 * removes at most one voter.
 */
export function applyChange(
  configuration: Configuration,
  change: ConfigurationChange,
): ChangeResult {
  if (change.kind === "add_learner") {
    return addLearner(configuration, change.member);
  }
  const member = findMember(configuration, change.id);
  if (member === undefined) return { ok: false, reason: "unknown_member" };
  const otherMembers = configuration.members.filter((other) =>
    other !== member
  );
  switch (change.kind) {
    case "promote":
      if (member.role === "voter") return { ok: false, reason: "no_change" };
      return toChangeResult([...otherMembers, { ...member, role: "voter" }]);
    case "readdress": {
      const { address, name = member.name } = change;
      if (member.address === address && member.name === name) {
        return { ok: false, reason: "no_change" };
      }
      return toChangeResult([...otherMembers, { ...member, address, name }]);
    }
    case "remove":
      if (!otherMembers.some((other) => other.role === "voter")) {
        return { ok: false, reason: "last_voter" };
      }
      return toChangeResult(otherMembers);
    default:
      return unreachable(change);
  }
}

function addLearner(
  configuration: Configuration,
  member: Omit<Member, "role">,
): ChangeResult {
  if (findMember(configuration, member.id) !== undefined) {
    return { ok: false, reason: "already_member" };
  }
  return toChangeResult([...configuration.members, {
    ...member,
    role: "learner",
  }]);
}

function toChangeResult(members: readonly Member[]): ChangeResult {
  return { ok: true, configuration: makeConfiguration(members) };
}

/** A configuration and the index of the log entry that holds it. */
export interface ConfigurationEntry {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/**
 * The configurations in a log, in index order. The latest one is in effect even
 * before it is committed. Truncating it from the log restores the previous one.
 */
export class ConfigurationHistory {
  #entries: readonly ConfigurationEntry[] = [];
  #latest: ConfigurationEntry = {
    index: 0 as LogIndex,
    configuration: { members: [] },
  };
  #voters: readonly NodeId[] = [];

  /**
   * Creates a history from the configuration at the start of the log, followed
   * by those in the log.
   */
  constructor(entries: readonly ConfigurationEntry[]) {
    this.#setEntries(entries.length === 0 ? [this.#latest] : entries);
  }

  /** The configuration in effect. */
  get latest(): ConfigurationEntry {
    return this.#latest;
  }

  /** The voters of the latest configuration. */
  get voters(): readonly NodeId[] {
    return this.#voters;
  }

  #setEntries(entries: readonly ConfigurationEntry[]): void {
    const latest = entries.at(-1);
    assert(latest !== undefined, "A configuration history must not be empty");
    this.#entries = entries;
    this.#latest = latest;
    this.#voters = voterIds(latest.configuration);
  }

  /** The configuration before the latest one, unless it has been pruned. */
  get previous(): ConfigurationEntry | undefined {
    return this.#entries.at(-2);
  }

  /**
   * Reports whether `id` is a member of the configuration in effect at `index`
   * or of any later one.
   */
  hasMemberSince(index: LogIndex, id: NodeId): boolean {
    const from = this.#entries.findLastIndex((entry) => entry.index <= index);
    return this.#entries.slice(Math.max(0, from))
      .some(({ configuration }) => findMember(configuration, id) !== undefined);
  }

  /** Adds a configuration, which becomes the latest. */
  append(entry: ConfigurationEntry): void {
    assert(
      entry.index > this.#latest.index || this.#entries.length === 1,
      `Configuration ${entry.index} must follow ${this.#latest.index}`,
    );
    this.#setEntries([...this.#entries, entry]);
  }

  /**
   * Removes the configurations at or after `index`, and reports whether there
   * were any.
   */
  truncateFrom(index: LogIndex): boolean {
    const kept = this.#entries.filter((entry) => entry.index < index);
    const hasDropped = kept.length < this.#entries.length;
    assert(
      kept.length > 0,
      "Cannot truncate the configuration at the start of the log",
    );
    this.#setEntries(kept);
    return hasDropped;
  }

  /**
   * Replaces the configurations up to `index` with `entries`, which must be in
   * index order.
   */
  replaceUpTo(index: LogIndex, entries: readonly ConfigurationEntry[]): void {
    const laterEntries = this.#entries.filter((entry) => entry.index > index);
    this.#setEntries([...entries, ...laterEntries]);
  }

  /**
   * Replaces the entire history with `entry`, after a snapshot was installed.
   */
  reset(entry: ConfigurationEntry): void {
    this.#setEntries([entry]);
  }

  /** Returns the configuration in effect at `index`. */
  at(index: LogIndex): Configuration | undefined {
    return this.#entries.findLast((entry) => entry.index <= index)
      ?.configuration;
  }

  /**
   * Discards the configurations that were superseded at or before `startIndex`.
   */
  prune(startIndex: LogIndex): void {
    if (this.#entries.length === 1) return;
    const firstKept = this.#entries.findLastIndex((entry) =>
      entry.index <= startIndex
    );
    if (firstKept > 0) this.#entries = this.#entries.slice(firstKept);
  }
}

/** Returns the sorted names of some nodes. A node that is no member keeps its ID. */
export function getMemberNames(
  configuration: Configuration,
  ids: readonly NodeId[],
): string[] {
  return ids.map((id) => findMember(configuration, id)?.name ?? id).sort();
}
