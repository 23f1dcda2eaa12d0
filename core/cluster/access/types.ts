/** The data model of the access that a cluster stores. docs/reference/access.md defines its meaning. */

/**
 * The subject of the clients of a plaintext Kafka listener. No user can have this name,
 * because of its "*". Grants store it as the name of a user, so it is permanent.
 */
export const ANONYMOUS = "*anonymous";

/** The recipient of a grant. The name is empty for "everyone". */
export interface Principal {
  readonly kind: "user" | "role" | "everyone";
  readonly name: string;
}

/** The kinds of resources that a grant can name. "log" includes topics. */
export const RESOURCE_KINDS = [
  "log",
  "group",
  "transaction",
  "cursor",
  "queue",
  "cluster",
] as const;

/** The actions of a grant. */
export const GRANT_ACTIONS = [
  "produce",
  "consume",
  "create",
  "describe",
  "delete",
  "alter",
  "describe-configs",
  "alter-configs",
  "admin",
  "all",
  "idempotent-write",
] as const;

/** A literal name or a prefix. The empty prefix matches every name. */
export interface NamePattern {
  readonly name: string;
  readonly isPrefix: boolean;
}

/** The resources that a grant selects. For the cluster, the pattern is the empty prefix. */
export interface ResourceSelector extends NamePattern {
  readonly kind: typeof RESOURCE_KINDS[number];
  /** The logs of a cursor or queue. Other kinds omit it. */
  readonly log?: NamePattern;
}

/** A rule that allows or denies an action. All its fields form its key. */
export interface Grant {
  readonly kind: "grant";
  readonly principal: Principal;
  readonly resource: ResourceSelector;
  readonly action: typeof GRANT_ACTIONS[number];
  readonly effect: "allow" | "deny";
}

/** A subject that the cluster knows. Its key is the subject. */
export interface User {
  readonly kind: "user";
  readonly subject: string;
  /** A deleted user remains, so that its name stays rejected. */
  readonly state: "enabled" | "disabled" | "deleted";
  /** Whether an earlier user had this name. The state machine sets it. */
  readonly isRecreated: boolean;
  readonly createdBy: string;
  readonly createdMs: number;
}

/** A bearer token. Its key is the hash. */
export interface Token {
  readonly kind: "token";
  /** The SHA-256 hash in hex. */
  readonly hash: string;
  readonly subject: string;
  readonly untilMs: number;
  /** A revoked token remains, because a file may also list it. */
  readonly isRevoked: boolean;
  readonly createdBy: string;
}

/** A SCRAM credential (RFC 5802). Its key is the subject and the mechanism. */
export interface Password {
  readonly kind: "password";
  readonly subject: string;
  readonly mechanism: "SCRAM-SHA-256" | "SCRAM-SHA-512";
  readonly iterations: number;
  readonly salt: Uint8Array;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
  readonly createdBy: string;
}

/** A registered or revoked client certificate. Its key is the subject and the key ID. */
export interface Certificate {
  readonly kind: "certificate";
  /** The SHA-256 hash of the SubjectPublicKeyInfo in hex. */
  readonly keyId: string;
  readonly subject: string;
  readonly isRevoked: boolean;
}

/** A named set of users. Its key is the name. */
export interface Role {
  readonly kind: "role";
  readonly name: string;
}

/** A subject's membership in a role. Both fields form its key. */
export interface Membership {
  readonly kind: "membership";
  readonly subject: string;
  readonly role: string;
}

/** A limit for a subject, or for "*", the default. Its key is the subject and the resource. */
export interface Quota {
  readonly kind: "quota";
  readonly subject: string;
  /** A resource of the option --limit. */
  readonly resource: string;
  readonly max: number;
}

/** A setting of the access model, which is on while its entry exists. Its key is the name. */
export interface Setting {
  readonly kind: "setting";
  readonly name: "grants-only";
}

/** The setting under which only grants give access to cursors, queues, groups and transactional IDs. */
export const GRANTS_ONLY: Setting = { kind: "setting", name: "grants-only" };

/** A row of the access state. */
export type AccessEntry =
  | Grant
  | User
  | Token
  | Password
  | Certificate
  | Role
  | Membership
  | Quota
  | Setting;

/** The entries of one kind. */
export type EntryOf<Kind extends AccessEntry["kind"]> = Extract<
  AccessEntry,
  { kind: Kind }
>;

/**
 * A change of one entry. "create" fails if the key exists, and "put" replaces the
 * entry. "remove" uses only the key, and also removes what belongs to a user or role.
 * Removing a token revokes it. Nothing undoes the revocation of a token or certificate,
 * and only "create" reuses the name of a deleted user.
 */
export interface AccessChange {
  readonly operation: "create" | "put" | "remove";
  readonly entry: AccessEntry;
}

/** A command that applies all of its changes or none. */
export interface AccessCommand {
  /** The revision against which the leader has checked the changes. */
  readonly revision: number;
  /** Identifies the request, so that the leader recognizes a retry. */
  readonly requestId?: string | undefined;
  readonly changes: readonly AccessChange[];
}

/** The effect of a change on one entry, which is undefined while it does not exist. */
export interface AccessEffect {
  readonly before: AccessEntry | undefined;
  readonly after: AccessEntry | undefined;
}

/** The state that changes would produce, and their effects, including cascades. */
export interface AccessPreview {
  readonly view: AccessView;
  readonly effects: readonly AccessEffect[];
}

/** Identifies a session, and all its renewals. */
export interface SessionRef {
  /** A hash that identifies the password or token of the login. */
  readonly credentialHash: string;
  /** A hash that identifies the login. */
  readonly logoutHash: string;
  /** The time beyond which no renewal lasts. */
  readonly endMs: number;
}

/** Read access to the state. No lookup takes time proportional to the whole state. */
export interface AccessView {
  /** The number of commands that have changed the state. It is 0 while unused. */
  readonly revision: number;
  /** A local counter that increases with every change, logout, snapshot and restore. */
  readonly generation: number;
  /** The size that counts toward `ACCESS_BYTES_MAX`. */
  readonly usedBytes: number;
  /** Whether the state contains `GRANTS_ONLY`. */
  readonly isGrantsOnly: boolean;
  /** The grants by resource. It is valid until the next change. */
  readonly grantIndex: GrantLookup;
  /** The ended sessions. A preview has none. */
  readonly logouts: { hasEnded(session: SessionRef): boolean };
  findUser(subject: string): User | undefined;
  findToken(hash: string): Token | undefined;
  /** Reports whether a certificate with this public key is revoked, for any subject. */
  isKeyRevoked(keyId: string): boolean;
  /** Returns the revision that a request produced, if it is among the last 4,096. */
  findRequest(requestId: string): number | undefined;
  /** Returns the stored entry that has the key of `entry`. */
  find<Entry extends AccessEntry>(entry: Entry): Entry | undefined;
  /** Returns the entries of a kind whose field `subject` matches. */
  listOf<Kind extends AccessEntry["kind"]>(
    kind: Kind,
    subject: string,
  ): Iterable<EntryOf<Kind>>;
  listGrants(principal: Principal): Iterable<Grant>;
  listMembers(role: string): Iterable<Membership>;
  /** Returns the entries of a kind in a stable order, each with the position after it. */
  scan<Kind extends AccessEntry["kind"]>(
    kind: Kind,
    position?: string,
  ): Iterable<readonly [EntryOf<Kind>, string]>;
  count(kind: AccessEntry["kind"]): number;
  /** Applies changes to a copy of the state. Throws the error that their command would cause. */
  preview(changes: readonly AccessChange[], nowMs?: number): AccessPreview;
}

/** The resource for which grants are looked up. Only cursors and queues have a log. */
export interface GrantQuery {
  readonly kind: ResourceSelector["kind"];
  readonly name: string;
  readonly log?: string | undefined;
}

/** The grants of one principal, by effect. */
export type PrincipalGrants = Readonly<Record<Grant["effect"], GrantSet>>;

/** The grants of a state, arranged for decisions. */
export interface GrantLookup {
  /** The denials of all principals. */
  readonly denials: GrantSet;
  /** The grants that can reserve the name of a resource or partition. */
  readonly reservations: GrantSet;
  /** Returns the grants of a principal, or undefined if it has none. */
  get(principal: Principal): PrincipalGrants | undefined;
}

/** A set of grants with one effect, which can be searched by resource. */
export interface GrantSet {
  /** Whether the set may have a grant. */
  readonly isUsed: boolean;
  /** Whether a grant is useful by itself, unlike one for a cursor or queue. */
  readonly isStandalone: boolean;
  /** Yields the grants, or those whose resource's key starts with `start`. */
  scan(start?: string): Generator<Grant>;
  /** Returns a grant that selects a resource and satisfies `predicate`. */
  find(
    query: GrantQuery,
    predicate: (grant: Grant) => boolean,
  ): Grant | undefined;
  /** Returns the grants that select names like "TOPIC/1", but not the topic. */
  listForPartitions(topic: string): readonly Grant[];
}
