/**
 * The members of one consumer group: their identities, sizes and protocols.
 * group_machine.ts decides when they join and leave.
 */
import { assert } from "../assert.ts";
import { EMPTY_BYTES, equalBytes } from "../bytes/bytes.ts";
import type { StoredMember } from "../cluster/groups/consumer_group_types.ts";
import type { Random } from "../env.ts";
import { measureTopicList } from "./consumer_protocol.ts";
import { MEMBER_OVERHEAD_BYTES } from "./limits.ts";
import type { JoinRequest, MemberIdentity, Protocol } from "./types.ts";

/** The settings that a member sends with each join. */
export type MemberSettings = Pick<
  JoinRequest,
  | "clientId"
  | "clientHost"
  | "sessionTimeoutMs"
  | "rebalanceTimeoutMs"
  | "protocols"
>;

/** A join that has no response yet. */
export interface WaitingJoin {
  readonly ticket: number;
  readonly canSkipAssignment: boolean;
  /** The previous ID of a static member that has restarted. */
  readonly replacedId: string | undefined;
}

/** A member of a group. */
export interface Member {
  id: string;
  readonly instanceId: string | undefined;
  settings: MemberSettings;
  /** The cached result of `topicListBytes`. */
  topicListBytes: number;
  assignment: Uint8Array;
  /** The end of the session. It does not apply while a request is waiting. */
  expiresAtMs: number;
  join: WaitingJoin | undefined;
  /** The ticket of the sync that has no response yet. */
  syncTicket: number | undefined;
  /** Whether the member has requested its assignment in the current generation. */
  hasSynced: boolean;
}

/** Maximum length of the client's name within a member ID. */
const ID_PREFIX_CHARS_MAX = 48;

/** The members of a group, indexed by member ID and by instance ID. */
export class Members implements Iterable<Member> {
  readonly #byId = new Map<string, Member>();
  readonly #byInstanceId = new Map<string, Member>();

  get size(): number {
    return this.#byId.size;
  }

  /** The least number of bytes that `keepAssignedTopics` saves in a group of consumers. */
  get omissibleBytes(): number {
    let sum = 0;
    for (const member of this) {
      sum += member.topicListBytes - member.assignment.length;
    }
    return sum;
  }

  /** The approximate memory use of all members. */
  get sizeBytes(): number {
    let sum = 0;
    for (const { settings, instanceId = "", assignment } of this) {
      sum += settingsBytes(settings) + instanceId.length + assignment.length;
    }
    return sum;
  }

  [Symbol.iterator](): Iterator<Member> {
    return this.#byId.values();
  }

  get(id: string): Member | undefined {
    return this.#byId.get(id);
  }

  getStatic(instanceId: string | undefined): Member | undefined {
    return instanceId === undefined
      ? undefined
      : this.#byInstanceId.get(instanceId);
  }

  /** Returns the member that a request claims to be, or the reason why it is not. */
  identify(
    identity: MemberIdentity,
  ): Member | "unknown_member" | "fenced_instance_id" {
    return identifyMember<Member>(this, identity);
  }

  /** Adds a member that has no assignment and no session yet. */
  add(
    { memberId, instanceId }: MemberIdentity,
    settings: MemberSettings,
  ): Member {
    const member: Member = {
      id: memberId,
      instanceId,
      settings,
      topicListBytes: topicListBytes(settings),
      assignment: EMPTY_BYTES,
      expiresAtMs: Infinity,
      join: undefined,
      syncTicket: undefined,
      hasSynced: true,
    };
    this.#byId.set(memberId, member);
    if (instanceId !== undefined) this.#byInstanceId.set(instanceId, member);
    return member;
  }

  rename(member: Member, id: string): void {
    this.#byId.delete(member.id);
    member.id = id;
    this.#byId.set(id, member);
  }

  delete({ id, instanceId }: Member): void {
    this.#byId.delete(id);
    if (instanceId !== undefined) this.#byInstanceId.delete(instanceId);
  }

  /** Returns those of `protocols` that every member but `except` supports, by name. */
  commonProtocols(protocols: readonly Protocol[], except?: Member): string[] {
    const common = new Set(protocols.map(({ name }) => name));
    for (const member of this) {
      if (member === except) continue;
      for (const name of common) {
        if (findProtocol(member, name) === undefined) common.delete(name);
      }
    }
    return [...common];
  }

  /**
   * Returns the protocol with the most votes. Each member votes for its favorite
   * among those that all support. `tieBreaker`'s order of preference decides a tie.
   */
  selectProtocol(tieBreaker: Member): string {
    const candidates = this.commonProtocols(tieBreaker.settings.protocols);
    const votes = new Map(candidates.map((name) => [name, 0]));
    for (const { settings } of this) {
      const favorite = settings.protocols.find(({ name }) => votes.has(name));
      assert(favorite !== undefined, "The members have no common protocol");
      votes.set(favorite.name, (votes.get(favorite.name) ?? 0) + 1);
    }
    return [...votes].reduce((best, next) =>
      next[1] > best[1] ? next : best
    )[0];
  }

  /** Returns the members with their metadata for one protocol. */
  toStored(protocolName: string): StoredMember[] {
    return Array.from(this, (member) => ({
      id: member.id,
      instanceId: member.instanceId,
      clientId: member.settings.clientId,
      clientHost: member.settings.clientHost,
      sessionTimeoutMs: member.settings.sessionTimeoutMs,
      rebalanceTimeoutMs: member.settings.rebalanceTimeoutMs,
      metadata: findProtocol(member, protocolName)?.metadata ?? EMPTY_BYTES,
      assignment: member.assignment,
    }));
  }
}

/** Returns the member of either protocol that has an identity, or the reason why none has. */
export function identifyMember<T extends { readonly id: string }>(
  members: Record<"get" | "getStatic", (id: string) => T | undefined>,
  { memberId, instanceId }: MemberIdentity,
): T | "unknown_member" | "fenced_instance_id" {
  const member = instanceId === undefined
    ? members.get(memberId)
    : members.getStatic(instanceId);
  if (member === undefined) return "unknown_member";
  return member.id === memberId ? member : "fenced_instance_id";
}

/** Returns a new member ID: the client's name, followed by 128 random bits. */
export function createMemberId(
  request: Pick<JoinRequest, "instanceId" | "clientId">,
  random: Random,
): string {
  const name = (request.instanceId ?? request.clientId)
    .slice(0, ID_PREFIX_CHARS_MAX)
    .replace(/[^ -~]/g, "_");
  const words = Array.from(
    { length: 4 },
    () => random.nextU32().toString(16).padStart(8, "0"),
  );
  return `${name}-${words.join("")}`;
}

/** Returns the settings of a request, without references to the request's buffer. */
export function copySettings(request: MemberSettings): MemberSettings {
  return {
    clientId: request.clientId,
    clientHost: request.clientHost,
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    protocols: request.protocols.map(({ name, metadata }) => ({
      name,
      metadata: new Uint8Array(metadata),
    })),
  };
}

/** Replaces the settings of a member with those of its new join. */
export function updateSettings(member: Member, request: MemberSettings): void {
  member.settings = copySettings(request);
  member.topicListBytes = topicListBytes(request);
}

/** Returns the size of the topic names in the subscriptions of a consumer. */
export function topicListBytes({ protocols }: MemberSettings): number {
  return protocols.reduce(
    (sum, { metadata }) => sum + measureTopicList(metadata),
    0,
  );
}

/** Returns the approximate memory use of a member without its assignment. */
export function settingsBytes({ clientId, protocols }: MemberSettings): number {
  return protocols.reduce(
    (sum, { name, metadata }) => sum + name.length + metadata.length,
    MEMBER_OVERHEAD_BYTES + clientId.length,
  );
}

/** Reports whether two lists have the same protocols and metadata, in the same order. */
export function equalProtocols(
  a: readonly Protocol[],
  b: readonly Protocol[],
): boolean {
  return a.length === b.length &&
    a.every(({ name, metadata }, index) => {
      const other = b[index];
      return other?.name === name && equalBytes(other.metadata, metadata);
    });
}

/** Reports whether a member waits for a response, and so cannot send heartbeats. */
export function isWaiting(member: Member): boolean {
  return member.join !== undefined || member.syncTicket !== undefined;
}

/** Restarts the clock of a member's session. */
export function extendSession(member: Member, nowMs: number): void {
  member.expiresAtMs = nowMs + member.settings.sessionTimeoutMs;
}

function findProtocol(member: Member, name: string): Protocol | undefined {
  return member.settings.protocols.find((protocol) => protocol.name === name);
}
