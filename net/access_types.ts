/**
 * The requests and responses of the service Access as plain data, which the client and the
 * service share. Unlike the stored entries (core/cluster/access), listed ones have no secrets.
 */

/** An action that a grant allows or denies. */
export type AccessAction =
  | "produce"
  | "consume"
  | "create"
  | "describe"
  | "delete"
  | "alter"
  | "describe-configs"
  | "alter-configs"
  | "admin"
  | "all"
  | "idempotent-write";

/** The recipient of a grant. */
export interface AccessPrincipal {
  /** The kind of the recipient. */
  readonly kind: "user" | "role" | "everyone";
  /** The name of the user or role. It is empty for everyone. */
  readonly name: string;
}

/** A literal name or a prefix. */
export interface AccessPattern {
  /** The name or prefix. The empty prefix matches every name. */
  readonly name: string;
  /** Whether `name` is a prefix. */
  readonly isPrefix: boolean;
}

/** The resources that a grant selects. The cluster has the empty prefix. */
export interface AccessResource extends AccessPattern {
  /** The kind of the resources. "log" includes topics. */
  readonly kind:
    | "log"
    | "group"
    | "transaction"
    | "cursor"
    | "queue"
    | "cluster";
  /** The logs of a cursor or queue. */
  readonly log?: AccessPattern;
}

/** A resource in a request. Names are literal by default, and the cluster needs none. */
export interface AccessResourceInput extends Partial<AccessPattern> {
  /** The kind of the resources. */
  readonly kind: AccessResource["kind"];
  /** The logs of a cursor or queue. */
  readonly log?: Partial<AccessPattern>;
}

/** A rule that allows or denies an action. */
export interface GrantInfo {
  /** The kind of the entry. */
  readonly kind: "grant";
  /** The recipient. */
  readonly principal: AccessPrincipal;
  /** The selected resources. */
  readonly resource: AccessResource;
  /** The action. */
  readonly action: AccessAction;
  /** The effect. A denial overrides every other rule. */
  readonly effect: "allow" | "deny";
}

/** A subject that the cluster knows. */
export interface UserInfo {
  /** The kind of the entry. */
  readonly kind: "user";
  /** The name of the user. */
  readonly subject: string;
  /** The state. A deleted user remains, so that its name stays rejected. */
  readonly state: "enabled" | "disabled" | "deleted";
  /** Whether an earlier user had this name. */
  readonly isRecreated: boolean;
  /** The subject that created it. */
  readonly createdBy: string;
  /** The creation time, in milliseconds since the epoch. */
  readonly createdMs: number;
}

/** A bearer token, without its secret. */
export interface TokenInfo {
  /** The kind of the entry. */
  readonly kind: "token";
  /** The ID by which the token is revoked. */
  readonly id: string;
  /** The name of the user. */
  readonly subject: string;
  /** The expiry time, in milliseconds since the epoch. */
  readonly untilMs: number;
  /** Whether the token is revoked. */
  readonly isRevoked: boolean;
  /**
   * The last use that a running node remembers, in milliseconds since the epoch. Nodes
   * sample the use of a connection once a minute. Only listings have it.
   */
  readonly lastUsedMs?: number;
  /** The subject that created it. */
  readonly createdBy: string;
}

/** A SCRAM credential, without its salt and keys. */
export interface PasswordInfo {
  /** The kind of the entry. */
  readonly kind: "password";
  /** The name of the user. */
  readonly subject: string;
  /** The SASL mechanism. */
  readonly mechanism: "SCRAM-SHA-256" | "SCRAM-SHA-512";
  /** The number of PBKDF2 iterations. */
  readonly iterations: number;
  /** The subject that created it. */
  readonly createdBy: string;
}

/** A registered or revoked client certificate. */
export interface CertificateInfo {
  /** The kind of the entry. */
  readonly kind: "certificate";
  /** The name of the user. */
  readonly subject: string;
  /** The SHA-256 fingerprint of the SubjectPublicKeyInfo in hex. */
  readonly keyId: string;
  /** Whether every certificate with this key is rejected. */
  readonly isRevoked: boolean;
  /**
   * The expiry, in milliseconds since the epoch. Nodes keep it in memory, so after a
   * restart it may be missing until the certificate is used.
   */
  readonly untilMs?: number;
}

/** A named set of users. */
export interface RoleInfo {
  /** The kind of the entry. */
  readonly kind: "role";
  /** The name of the role. */
  readonly name: string;
}

/** A subject's membership in a role. */
export interface MembershipInfo {
  /** The kind of the entry. */
  readonly kind: "membership";
  /** The name of the user. */
  readonly subject: string;
  /** The name of the role. */
  readonly role: string;
}

/** A limit for a subject. */
export interface QuotaInfo {
  /** The kind of the entry. */
  readonly kind: "quota";
  /** The subject, or "*" for the default. */
  readonly subject: string;
  /** A resource of the agent's option `--limit`. */
  readonly resource: string;
  /** The limit. */
  readonly max: number;
}

/** A setting of the access model, which is on while its entry exists. Listings omit it. */
export interface SettingInfo {
  /** The kind of the entry. */
  readonly kind: "setting";
  /** The name. With "grants-only", neither ownership nor reading a log gives access. */
  readonly name: "grants-only";
}

/** An entry of a listing. */
export type AccessInfo =
  | UserInfo
  | TokenInfo
  | PasswordInfo
  | CertificateInfo
  | RoleInfo
  | MembershipInfo
  | GrantInfo
  | QuotaInfo;

/** A grant without its recipient. */
export interface AccessRule {
  /** The selected resources. */
  readonly resource: AccessResourceInput;
  /** The action. */
  readonly action: AccessAction;
  /** The effect. Defaults to "allow". */
  readonly effect?: "allow" | "deny";
}

/** A grant in a request. */
export interface GrantInput extends AccessRule {
  /** The kind of the entry. */
  readonly kind: "grant";
  /** The recipient. */
  readonly principal: AccessPrincipal;
}

/** A token in a request. It has `id`, `hash` or `secret`. By default, it lasts 30 days. */
export interface TokenInput extends Partial<TokenInfo> {
  /** The kind of the entry. */
  readonly kind: "token";
  /** The SHA-256 hash of the token in hex. */
  readonly hash?: string;
  /** A random token of at least 32 characters. */
  readonly secret?: string;
}

/** A password in a request. To set it, pass `secret`, or the iterations, salt and keys. */
export interface PasswordInput extends Partial<PasswordInfo> {
  /** The kind of the entry. */
  readonly kind: "password";
  /** The name of the user. */
  readonly subject: string;
  /** The SASL mechanism. */
  readonly mechanism: PasswordInfo["mechanism"];
  /** The password, which the leader hashes. */
  readonly secret?: string;
  /** The salt of RFC 5802. */
  readonly salt?: Uint8Array;
  /** The StoredKey of RFC 5802. */
  readonly storedKey?: Uint8Array;
  /** The ServerKey of RFC 5802. */
  readonly serverKey?: Uint8Array;
}

/**
 * An entry in a request. The leader sets `createdBy`, `createdMs` and `isRecreated`.
 * This type and those that contain it include settings only if `Setting` is
 * {@link SettingInfo}, so that code without settings need not handle them.
 */
export type AccessInput<Setting extends SettingInfo = never> =
  | (Pick<UserInfo, "kind" | "subject"> & Partial<UserInfo>)
  | TokenInput
  | PasswordInput
  | (Omit<CertificateInfo, "isRevoked"> & Partial<CertificateInfo>)
  | RoleInfo
  | Setting
  | MembershipInfo
  | GrantInput
  | (Omit<QuotaInfo, "max"> & Partial<QuotaInfo>);

/** A change of one entry. Removing a token or certificate revokes it. */
export interface AccessChange<Setting extends SettingInfo = never> {
  /** "create" needs a new entry, and "update" an existing one. The others accept both. */
  readonly operation: "create" | "update" | "put" | "remove";
  /** The entry. A removal needs only the fields that identify it. */
  readonly entry: AccessInput<Setting>;
}

/** The effect of one change. */
export interface AccessOutcome<Setting extends SettingInfo = never> {
  /** What happened to the entry. */
  readonly outcome: "created" | "updated" | "removed" | "unchanged";
  /** The entry. */
  readonly entry: AccessInfo | Setting;
}

/** The result of a request that changes access. */
export interface AccessChangeResult<Setting extends SettingInfo = never> {
  /** One result for each change. */
  readonly results: readonly AccessOutcome<Setting>[];
  /** The revision of the state after the request. */
  readonly revision: number;
  /** The names of the members that have not confirmed that they use this revision. */
  readonly unconfirmed: readonly string[];
  /** Up to 100 valid credentials that the disabled or deleted users have issued to others. */
  readonly issued: readonly AccessInfo[];
  /** Whether an earlier attempt was applied. Every outcome is then "unchanged". */
  readonly duplicate: boolean;
  /** Warnings about the access that remains after a removal, or that a denial or setting ends. */
  readonly notes: readonly string[];
}

/** The selection of a listing. */
export interface AccessFilter {
  /** The kinds of entries. Defaults to all. */
  readonly kinds?: readonly AccessInfo["kind"][] | undefined;
  /** Selects the entries of a subject, including the grants to it. */
  readonly subject?: string | undefined;
  /** Selects a role, its memberships and its grants. */
  readonly role?: string | undefined;
}

/** A request for one page of a listing. */
export interface AccessPageRequest extends AccessFilter {
  /** The `nextPage` of the previous page. */
  readonly page?: string | undefined;
  /** The maximum number of entries, up to the default of 1,000. */
  readonly limit?: number | undefined;
  /** Whether to check the whole state, and return `notes`. */
  readonly includeNotes?: boolean | undefined;
}

/** One page of a listing. */
export interface AccessPage {
  /** The entries. Any page may be empty. */
  readonly entries: readonly AccessInfo[];
  /** The position of the next page. It is empty on the last one. */
  readonly nextPage: string;
  /** The revision of the state. Pages with the same revision are consistent. */
  readonly revision: number;
  /** Whether the setting "grants-only" is on. */
  readonly isGrantsOnly: boolean;
  /** Warnings about owners of granted names, and about imported lines of policy.csv. */
  readonly notes: readonly string[];
}

/** An action to explain. */
export interface AccessQuery {
  /** The subject. Defaults to the caller. */
  readonly subject?: string | undefined;
  /** One resource, without prefixes. */
  readonly resource: AccessResourceInput;
  /** The action. */
  readonly action: AccessAction;
  /**
   * With "produce" on a topic, for the caller: the topic whose records it would receive.
   * The copy is allowed only if it has every denial of that topic, for any subject.
   */
  readonly copiedFrom?: string | undefined;
}

/** An authorization decision and its reason. */
export interface AccessExplanation {
  /** The subject. */
  readonly subject: string;
  /** Whether the subject may perform the action. */
  readonly isAllowed: boolean;
  /** The rule that decides, as text. Files are those of the leader. */
  readonly reason: string;
  /** The grant that decides, if the cluster stores it. */
  readonly grant?: GrantInfo | undefined;
}

/** The actions on a resource that one rule decides for a subject. */
export interface AccessHolder {
  /** The subject. "*" stands for every subject, and the others list only what differs from it. */
  readonly subject: string;
  /** The actions, without those that they imply. */
  readonly actions: readonly AccessAction[];
  /** False if the subject lacks actions that "*" has. */
  readonly isAllowed: boolean;
  /** The rule that decides, as text. Files are those of the leader. */
  readonly reason: string;
}

/** The subjects that have access to a resource. */
export interface AccessHolders {
  /** The entries, sorted by subject. */
  readonly holders: readonly AccessHolder[];
  /** Whether the listing has reached its limit. */
  readonly isTruncated: boolean;
}

/** A request to explain access. See ExplainAccessRequest in access.proto. */
export interface AccessExplainRequest extends AccessQuery {
  readonly listHolders?: boolean;
}

/** The response to `AccessExplainRequest`. */
export type AccessExplainResponse = AccessExplanation & Partial<AccessHolders>;

/** A request to change access. See ChangeAccessRequest in access.proto. */
export interface AccessChangeRequest {
  readonly changes: readonly AccessChange<SettingInfo>[];
  readonly dryRun?: boolean;
  readonly force?: boolean | undefined;
  readonly expectRevision?: number | undefined;
  readonly requestId?: string | undefined;
}

/** A request to recover access. See RecoverAccessRequest in access.proto. */
export interface AccessRecoveryRequest {
  readonly subject: string;
  readonly credential: AccessInput<SettingInfo>;
  readonly dryRun?: boolean;
}

/** Maximum number of changes in a request. */
export const ACCESS_CHANGES_MAX = 1_000;
