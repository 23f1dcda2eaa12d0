/**
 * The authorizer: it decides requests from a node's policy file and the replicated
 * grants, as docs/reference/access.md defines. ownership.ts adds the rules for owners.
 *
 * Grants to everyone do not apply to the anonymous subject, so that a new listener opens
 * nothing by itself.
 */
import {
  type AccessPolicy,
  type Action,
  ACTIONS,
  ANY_LOG,
  type PolicyAction,
  type ResourceName,
} from "../../../../core/actions.ts";
import { matchesPattern } from "../../../../core/cluster/access/grant_index.ts";
import {
  type AccessView,
  ANONYMOUS,
  type Grant,
  type GrantQuery,
  type GrantSet,
  type Principal,
} from "../../../../core/cluster/access/types.ts";
import {
  allowsAction,
  deniesAction,
  listPolicyActions,
  toGrantAction,
} from "./action_rules.ts";
import {
  type Catalog,
  findLetterSource,
  findShortenedSource,
  findTopic,
  listOnPartitions,
  maySelectSource,
} from "./log_relations.ts";

/** A decision and its source. "user" means that the user is disabled or deleted. */
export type Decision =
  & { readonly isAllowed: boolean }
  & (
    | { readonly source: "user" | "none" }
    | {
      readonly source: "ownership";
      readonly basis: "new" | "creator" | "visible";
    }
    | { readonly source: "grant"; readonly grant: Grant }
    | {
      readonly source: "file";
      readonly object: string | ResourceName;
      readonly action: PolicyAction;
    }
  );

/** The rules that apply to one subject. */
export interface SubjectRules {
  readonly isRejected: boolean;
  readonly usesFile: boolean;
  readonly allow: readonly GrantSet[];
  readonly deny: readonly GrantSet[];
}

/** The decision for a request that no rule allows. */
export const NO_RULE: Decision = { isAllowed: false, source: "none" };
/** The decision for a disabled or deleted user. */
export const REJECTED: Decision = { isAllowed: false, source: "user" };

const FILE_ONLY: SubjectRules = {
  isRejected: false,
  usesFile: true,
  allow: [],
  deny: [],
};
const CLUSTER: GrantQuery = { kind: "cluster", name: "" };
const EVERYONE: Principal = { kind: "everyone", name: "" };
const CACHED_SUBJECTS_MAX = 50_000;

/** The rules of a policy file and an access state. */
export class AccessRules {
  readonly policy: AccessPolicy;
  readonly #state: Catalog & { readonly access: AccessView };
  readonly #subjects = new Map<string, SubjectRules>();
  /** The generation of the state from which `#subjects` was filled. */
  #generation = 0;
  #ignoresDenialsForEveryone = false;

  constructor(
    policy: AccessPolicy,
    state: Catalog & { readonly access: AccessView },
  ) {
    this.policy = policy;
    this.#state = state;
  }

  /** The replicated rules. */
  get view(): AccessView {
    return this.#state.access;
  }

  /** Returns the rules of the same file and another state. */
  over(access: AccessView): AccessRules {
    const { logs, topics } = this.#state;
    return new AccessRules(this.policy, { logs, topics, access });
  }

  /** Returns the rules as they would be without the denials for everyone. */
  withoutDenialsForEveryone(): AccessRules {
    const rules = new AccessRules(this.policy, this.#state);
    rules.#ignoresDenialsForEveryone = true;
    return rules;
  }

  /**
   * Returns the rules that apply to a subject now. Of the file and the rules for
   * everyone, only the denials apply to the anonymous subject.
   */
  getSubject(subject: string): SubjectRules {
    const { view } = this;
    const isAnonymous = subject === ANONYMOUS;
    if (view.revision === 0 && !isAnonymous) return FILE_ONLY;
    if (view.generation !== this.#generation) this.#subjects.clear();
    this.#generation = view.generation;
    const cached = this.#subjects.get(subject);
    if (cached !== undefined) return cached;
    const user = view.findUser(subject);
    const grants = this.#listPrincipals(subject)
      .flatMap((principal) => view.grantIndex.get(principal) ?? []);
    const common = view.grantIndex.get(EVERYONE);
    const ignored = this.#ignoresDenialsForEveryone && common;
    const rules = {
      isRejected: user !== undefined && user.state !== "enabled",
      usesFile: !user?.isRecreated && !isAnonymous,
      allow: grants.filter((own) => !isAnonymous || own !== common).map((
        { allow },
      ) => allow),
      deny: grants.filter((own) => own !== ignored && own.deny.isUsed).map((
        { deny },
      ) => deny),
    };
    if (this.#subjects.size < CACHED_SUBJECTS_MAX) {
      this.#subjects.set(subject, rules);
    }
    return rules;
  }

  /** Decides an action on a log or topic, or on the cluster for `ANY_LOG`. */
  decide(subject: string, object: string, action: Action): Decision {
    const rules = this.getSubject(subject);
    if (rules.isRejected) return REJECTED;
    const wanted = toGrantAction(action);
    const denial = this.#findDenial(rules, object, wanted);
    if (denial !== undefined) return decideBy(denial);
    // Partitions are created only through their topic.
    const topic = action === "create"
      ? undefined
      : findTopic(this.#state, object);
    const grant = (topic && findAllowance(rules, topic, wanted)) ||
      findAllowance(rules, object, wanted);
    if (grant !== undefined) return decideBy(grant);
    if (!rules.usesFile) return NO_RULE;
    return (topic && this.#askFile(subject, topic, action)) ||
      this.#askFile(subject, object, action) || NO_RULE;
  }

  /** Returns the decision of the file alone on a log or the cluster, if it allows. */
  findFileAllowance(
    subject: string,
    object: string,
    action: Action,
  ): Decision | undefined {
    const { usesFile } = this.getSubject(subject);
    return usesFile ? this.#askFile(subject, object, action) : undefined;
  }

  /** Returns a grant that denies an action on a log, the cluster or another resource. */
  findDenial(
    subject: string,
    object: string | ResourceName,
    action: Action,
  ): Grant | undefined {
    const rules = this.getSubject(subject);
    const wanted = toGrantAction(action);
    return typeof object === "string"
      ? this.#findDenial(rules, object, wanted)
      : findOnResource(
        rules.deny,
        object,
        (grant) => deniesAction(grant, wanted),
      );
  }

  /** Yields the denials of a subject, including those of its roles and of everyone. */
  *listDenials(subject: string): Generator<Grant> {
    for (const grants of this.getSubject(subject).deny) yield* grants.scan();
  }

  /** Reports whether any rule allows a subject something. */
  hasAnyPermission(subject: string): boolean {
    const { isRejected, usesFile, allow } = this.getSubject(subject);
    if (isRejected) return false;
    return allow.some((grants) => grants.isStandalone) ||
      (usesFile && this.policy.hasAnyPermission(subject));
  }

  /** Reports whether the file may give a subject more than it gives everyone. */
  hasFileRules(subject: string): boolean {
    const { source } = this.policy.resources;
    return source.subjects.has(subject) || source.roles.has(subject) ||
      (!source.hasDefaultModel && this.policy.hasAnyPermission(subject));
  }

  /** Reports whether the file or a grant reserves the name of a resource. */
  isReserved(resource: ResourceName): boolean {
    if (this.policy.resources.isReserved(resource)) return true;
    const { kind, topic = "" } = resource;
    return findOnResource(
      [this.view.grantIndex.reservations],
      resource,
      ({ principal }) =>
        kind !== "partition" || !this.#hasTopic(principal, topic),
    ) !== undefined;
  }

  /** Reports whether a principal has any permission on a topic. */
  #hasTopic(principal: Principal, name: string): boolean {
    if (principal.kind === "user") {
      return ACTIONS.some((action) =>
        this.decide(principal.name, name, action).isAllowed
      );
    }
    return [principal, EVERYONE].some((holder) =>
      this.view.grantIndex.get(holder)?.allow
        .find({ kind: "log", name }, () => true)
    );
  }

  #listPrincipals(subject: string): Principal[] {
    const roles = Array.from(
      this.view.listOf("membership", subject),
      ({ role }): Principal => ({ kind: "role", name: role }),
    );
    return [{ kind: "user", name: subject }, ...roles, EVERYONE];
  }

  #askFile(
    subject: string,
    object: string,
    wanted: Action,
  ): Decision | undefined {
    const kind = object === ANY_LOG ? "cluster" : "log";
    for (const action of listPolicyActions(kind, wanted)) {
      if (this.policy.authorize({ subject, object, action }).ok) {
        return { isAllowed: true, source: "file", object, action };
      }
    }
    return undefined;
  }

  #findDenial(
    { deny }: SubjectRules,
    object: string,
    action: Action,
  ): Grant | undefined {
    for (const grants of deny) {
      const denial = object === ANY_LOG
        ? grants.find(CLUSTER, (grant) => deniesAction(grant, action))
        : this.findLogDenial(grants, object, action);
      if (denial !== undefined) return denial;
    }
    return undefined;
  }

  /**
   * Returns the member of `denials` that denies an action on a log. A request for a
   * topic can reach any partition, so a denial of one partition covers the topic's name.
   * holds.ts applies the same steps to patterns, and must change with this method.
   */
  findLogDenial(
    denials: GrantSet,
    name: string,
    action: Action,
    denies = (grant: Grant): boolean => deniesAction(grant, action),
  ): Grant | undefined {
    const topic = findTopic(this.#state, name);
    const own = denials.find({ kind: "log", name }, denies) ??
      (topic === undefined
        ? listOnPartitions(this.#state, denials, name).find(denies)
        : denials.find({ kind: "log", name: topic }, denies));
    if (own !== undefined || action !== "consume") return own;
    // A dead-letter log has copies of the records of its source.
    const source = findLetterSource(name);
    if (source === undefined) return undefined;
    const inherited = this.findLogDenial(denials, source, action, denies);
    if (inherited || findShortenedSource(name) === undefined) return inherited;
    return denials.scan().find((grant) =>
      grant.resource.kind === "log" && maySelectSource(grant.resource, name) &&
      denies(grant)
    );
  }
}

/** Returns the decision that a grant makes. */
export function decideBy(grant: Grant): Decision {
  return { isAllowed: grant.effect === "allow", source: "grant", grant };
}

/** Returns a grant that selects a resource and satisfies `predicate`. */
export function findGrant(
  sets: readonly GrantSet[],
  query: GrantQuery,
  predicate: (grant: Grant) => boolean,
): Grant | undefined {
  for (const grants of sets) {
    const grant = grants.find(query, predicate);
    if (grant !== undefined) return grant;
  }
  return undefined;
}

/** Like `findGrant`, for a resource that a grant can select through its log or its topic. */
export function findOnResource(
  sets: readonly GrantSet[],
  { kind, name, log = "", topic = log }: ResourceName,
  predicate: (grant: Grant) => boolean,
): Grant | undefined {
  if (kind === "partition") {
    return sets.flatMap((grants) => grants.listForPartitions(topic)).find((
      grant,
    ) => matchesPattern(grant.resource, name) && predicate(grant));
  }
  return kind === "cursor" || kind === "queue"
    ? findGrant(sets, { kind, name, log }, predicate) ??
      findGrant(sets, { kind, name, log: topic }, predicate)
    : findGrant(sets, { kind, name }, predicate);
}

function findAllowance(
  { allow, deny }: SubjectRules,
  name: string,
  action: Action,
): Grant | undefined {
  if (allow.length === 0) return undefined;
  const allows = (grant: Grant): boolean => allowsAction(grant, action);
  if (name === ANY_LOG) return findGrant(allow, CLUSTER, allows);
  const grant = findGrant(allow, { kind: "log", name }, allows);
  if (grant !== undefined || action !== "create") return grant;
  return findGrant(deny, CLUSTER, (denial) => deniesAction(denial, action))
    ? undefined
    : findGrant(allow, CLUSTER, allows);
}
