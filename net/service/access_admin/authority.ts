/**
 * Decides whether a caller may make a change, as "Who may change access" in docs/reference/access.md
 * defines. It judges effects, including cascades, so the form of a request does not matter.
 */
import { isRevocation } from "../../../core/cluster/access/changes.ts";
import {
  formatPermission,
  type Permission,
} from "../../../core/cluster/access/notation.ts";
import type {
  AccessEffect,
  AccessEntry,
  AccessView,
  Certificate,
  Grant,
  Password,
  Principal,
  Token,
  User,
} from "../../../core/cluster/access/types.ts";
import { describeEntry } from "../../../core/cluster/access/validation.ts";
import { ProglogError } from "../../../core/errors.ts";
import { ACCESS_BYTES_MAX } from "../../../core/limits.ts";
import { quoteName } from "../../../core/names.ts";
import { type Credential, toTokenId } from "../access/credentials.ts";
import { ANY_LOG } from "../access/guard.ts";
import type { AccessRules } from "../access/rules/access_rules.ts";
import { appliesToResource } from "../access/rules/action_rules.ts";
import { holds } from "../access/rules/holds.ts";
import { type AccessPlan, isRemoved } from "./plan.ts";
import { ALL_PERMISSIONS, EVERYONE } from "./recovery.ts";
import type { ResolveContext } from "./resolve.ts";

/** The common name of the certificates that `certs` issues to nodes. */
const NODE_SUBJECT = "peer";

/** The caller of a request, and the rules before it. */
export interface ChangeContext extends ResolveContext {
  readonly rules: AccessRules;
  readonly credential: Credential | undefined;
  /** Reports whether a subject owns a cursor, queue, group or transactional ID. */
  readonly isOwner: (subject: string) => boolean;
}

/** The reason why a change is refused, or undefined if it is not. */
type Refusal = string | undefined;

/** Reports whether a subject has "admin" on the cluster. */
export function isAdministrator(rules: AccessRules, subject: string): boolean {
  return rules.decide(subject, ANY_LOG, "admin").isAllowed;
}

/** Throws `invalid_argument` if a plan adds a user with a reserved name. */
export function checkNames(plan: AccessPlan, { rules }: ChangeContext): void {
  for (const effect of plan.effects) {
    const { before, after } = effect;
    if (after?.kind !== "user" || !isRemoved(before)) continue;
    const isRole = rules.policy.resources.source.roles.has(after.subject);
    if (!isRole && after.subject !== NODE_SUBJECT) continue;
    throw new ProglogError(
      "invalid_argument",
      `Cannot change ${describeEntry(after)}: ${
        isRole
          ? "policy.csv has a role with this name"
          : "the certificates of nodes have this name"
      }`,
      { details: { change: plan.findChange(effect) } },
    );
  }
}

/** Throws `invalid_argument` if a plan adds a denial of an action that its resource lacks. */
export function checkDenials(plan: AccessPlan): void {
  for (const effect of plan.effects) {
    const { after } = effect;
    if (after?.kind !== "grant" || after.effect !== "deny") continue;
    if (appliesToResource(after)) continue;
    throw new ProglogError(
      "invalid_argument",
      `Cannot deny ${
        formatPermission(after)
      }: a ${after.resource.kind} has no such action, so the denial would have no effect`,
      { details: { change: plan.findChange(effect) } },
    );
  }
}

/** Throws `already_exists` if a user gets two tokens with one ID, which could not be revoked. */
export function checkCredentialIds({ effects, view }: AccessPlan): void {
  const subjects = new Set(
    effects.flatMap(({ before, after }) =>
      before === undefined && after?.kind === "token" ? [after.subject] : []
    ),
  );
  for (const subject of subjects) {
    const ids = Array.from(
      view.listOf("token", subject),
      ({ hash }) => toTokenId(hash),
    );
    if (new Set(ids).size === ids.length) continue;
    throw new ProglogError(
      "already_exists",
      `Cannot add a token of ${
        quoteName(subject)
      }: another one has the same ID`,
    );
  }
}

/** Throws `permission_denied` unless the caller may cause every effect of a plan. */
export async function checkAuthority(
  plan: AccessPlan,
  context: ChangeContext,
): Promise<void> {
  const authority = new Authority(plan, context);
  for (const effect of plan.effects) {
    await context.timeSlicer.yieldIfDue();
    const refusal = await authority.check(effect);
    if (refusal === undefined) continue;
    throw new ProglogError(
      "permission_denied",
      `${context.subject} may not change ${
        describeEntry(effect.after ?? effect.before!)
      }: ${refusal}`,
      { details: { kind: "access_change", change: plan.findChange(effect) } },
    );
  }
}

/** Checks the effects of one plan. */
class Authority {
  readonly #context: ChangeContext;
  readonly #after: AccessView;
  readonly #rulesAfter: AccessRules;
  /** The rules without the denials for everyone, which also bind every recipient. */
  readonly #rules: AccessRules;
  readonly #isAdministrator: boolean;
  /** The users that the plan deletes. */
  readonly #deleted: ReadonlySet<string>;
  /** The sets of grants and members that have been checked. */
  readonly #checked = new Set<string>();
  #fileTokenSubjects: ReadonlySet<string> | undefined;

  constructor(plan: AccessPlan, context: ChangeContext) {
    const { rules, subject } = context;
    this.#context = context;
    this.#after = plan.view;
    this.#rulesAfter = rules.over(plan.view);
    this.#rules = rules.withoutDenialsForEveryone();
    this.#isAdministrator = isAdministrator(rules, subject);
    this.#deleted = new Set(
      plan.effects.flatMap(({ after }) =>
        after?.kind === "user" && isRemoved(after) ? [after.subject] : []
      ),
    );
  }

  async check(effect: AccessEffect): Promise<Refusal> {
    const entry = effect.after ?? effect.before!;
    const target = toTarget(entry);
    // The deletion itself is checked, and so is a new user with that name.
    if (
      effect.after === undefined && target.kind === "user" &&
      this.#deleted.has(target.name)
    ) return undefined;
    if (!this.#isAdministrator && await this.#includesAdministrator(target)) {
      return "only an administrator may make a change that affects an administrator";
    }
    // The exemptions from the limit would let a manager grow the state without bound.
    if (
      !this.#isAdministrator && effect.before === undefined &&
      this.#after.usedBytes > ACCESS_BYTES_MAX
    ) {
      return "the cluster's access is full, so only an administrator may add to it";
    }
    // The effect of the grants through which the change gives access.
    const widening = effect.after === undefined ? "deny" : "allow";
    switch (entry.kind) {
      case "grant":
        return this.#isAdministrator && entry.effect !== widening
          ? undefined
          : this.#checkHolds([entry]);
      case "membership": {
        const role = { kind: "role", name: entry.role } as const;
        if (this.#isAdministrator) return this.#checkGrants(role, widening);
        return await this.#checkGrants(role, "allow") ??
          this.#checkGrants(role, "deny");
      }
      case "role":
      case "quota":
        return undefined;
      case "setting":
        // Without the setting, owners and readers regain access to these resources.
        return effect.after === undefined
          ? this.#checkHolds(
            ALL_PERMISSIONS.filter(({ resource: { kind } }) =>
              kind !== "log" && kind !== "cluster"
            ),
          )
          : undefined;
      default:
        return this.#checkIdentity(entry, effect);
    }
  }

  /** Checks a change of a user or a credential. */
  async #checkIdentity(
    entry: User | Token | Password | Certificate,
    { before, after }: AccessEffect,
  ): Promise<Refusal> {
    if (!this.#isAdministrator) {
      const refusal = this.#checkCreator(entry.subject);
      if (refusal !== undefined) return refusal;
      // The cluster cannot verify whose key or unknown token a revocation names.
      const isUnverified = entry.kind === "certificate" ||
        (entry.kind === "token" && before === undefined);
      if (isUnverified && isRevocation(entry)) {
        return "only an administrator may revoke a certificate, or a token that the cluster does not store";
      }
    }
    if (after === undefined || isRevocation(after)) return undefined;
    if (entry.kind === "user" && before === undefined) return undefined;
    return await this.#checkCovers(entry.subject);
  }

  /** Checks that a manager has created a user, or may create it. */
  #checkCreator(name: string): Refusal {
    const { view, rules, subject, isOwner, fileTokens } = this.#context;
    const user = view.findUser(name);
    if (
      user?.state === "deleted" ||
      (this.#deleted.has(name) && !isRemoved(this.#after.findUser(name)))
    ) {
      return "only an administrator may reuse the name of a deleted user";
    }
    if (user !== undefined) {
      const caller = view.findUser(subject);
      const isInherited = caller?.isRecreated &&
        user.createdMs <= caller.createdMs;
      if (user.createdBy === subject && !isInherited) return undefined;
      return "only an administrator or the user's creator may";
    }
    this.#fileTokenSubjects ??= new Set(
      fileTokens.values().map((token) => token.subject),
    );
    const isInUse = rules.hasFileRules(name) || isOwner(name) ||
      this.#fileTokenSubjects.has(name) ||
      hasAny(view.listGrants({ kind: "user", name })) ||
      hasAny(view.listOf("membership", name)) ||
      hasAny(view.listOf("certificate", name));
    return isInUse
      ? "the name already has rules, credentials or resources, so only an administrator may"
      : undefined;
  }

  /** Checks that the caller has all the access of a subject, as which it could now act. */
  async #checkCovers(name: string): Promise<Refusal> {
    const { subject, isOwner } = this.#context;
    if (name === subject && !this.#deleted.has(name)) return undefined;
    const isOwnerOfMore = this.#hasDenials() && isOwner(name);
    if (isOwnerOfMore || this.#mayGetMoreFromFile(name)) {
      const refusal = await this.#checkHolds(ALL_PERMISSIONS);
      const source = isOwnerOfMore ? "ownership" : "policy.csv";
      return refusal && `the user has access through ${source}, and ${refusal}`;
    }
    const roles = Array.from(
      this.#after.listOf("membership", name),
      ({ role }): Principal => ({ kind: "role", name: role }),
    );
    for (
      const principal of [{ kind: "user", name } as const, ...roles, EVERYONE]
    ) {
      const refusal = await this.#checkGrants(principal, "allow");
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #mayGetMoreFromFile(name: string): boolean {
    const { rules, subject } = this.#context;
    if (this.#after.findUser(name)?.isRecreated) return false;
    if (rules.hasFileRules(name)) return true;
    // The lines for everyone may not apply to the caller.
    return rules.policy.hasAnyPermission(name) &&
      (this.#hasDenials() || !rules.getSubject(subject).usesFile);
  }

  #hasDenials(): boolean {
    return hasAny(this.#rules.listDenials(this.#context.subject));
  }

  /** Checks that the caller holds what a principal's grants of one effect name. */
  async #checkGrants(
    principal: Principal,
    effect: Grant["effect"],
  ): Promise<Refusal> {
    if (!this.#isFirst(`${effect} ${principal.kind} ${principal.name}`)) {
      return undefined;
    }
    const view = effect === "allow" ? this.#after : this.#context.view;
    return await this.#checkHolds(
      [...view.listGrants(principal)].filter((grant) =>
        grant.effect === effect
      ),
    );
  }

  async #checkHolds(permissions: readonly Permission[]): Promise<Refusal> {
    const { subject, timeSlicer } = this.#context;
    for (const permission of permissions) {
      await timeSlicer.yieldIfDue();
      if (
        !holds(this.#rules, subject, permission.resource, permission.action)
      ) {
        return `${subject} does not have ${
          formatPermission(permission)
        } itself`;
      }
    }
    return undefined;
  }

  async #includesAdministrator({ kind, name }: Principal): Promise<boolean> {
    const { view, timeSlicer } = this.#context;
    if (kind === "everyone") return true;
    if (kind === "user") return this.#isProtected(name);
    if (!this.#isFirst(`members ${name}`)) return false;
    for (const { subject } of view.listMembers(name)) {
      await timeSlicer.yieldIfDue();
      if (this.#isProtected(subject)) return true;
    }
    return false;
  }

  /** Reports whether a subject is an administrator before or after the plan. */
  #isProtected(subject: string): boolean {
    // Lifting the denial of one part of "admin" can restore all of it.
    return isAdministratorIfEnabled(this.#context.rules, subject) ||
      isAdministratorIfEnabled(this.#rulesAfter, subject);
  }

  /** Reports whether a check has yet to run. A refusal ends the request, so one run suffices. */
  #isFirst(check: string): boolean {
    const isFirst = !this.#checked.has(check);
    this.#checked.add(check);
    return isFirst;
  }
}

/** Reports whether a subject is an administrator, or would be one if it were enabled. */
function isAdministratorIfEnabled(
  rules: AccessRules,
  subject: string,
): boolean {
  const user = rules.view.findUser(subject);
  if (user?.state !== "disabled") return isAdministrator(rules, subject);
  const entry = { ...user, state: "enabled" } as const;
  const { view } = rules.view.preview([{ operation: "put", entry }]);
  return isAdministrator(rules.over(view), subject);
}

/** Returns the principal that an entry affects. */
function toTarget(entry: AccessEntry): Principal {
  if (entry.kind === "grant") return entry.principal;
  if (entry.kind === "role") return entry;
  if (entry.kind === "setting") return EVERYONE;
  return entry.subject === "*"
    ? EVERYONE
    : { kind: "user", name: entry.subject };
}

function hasAny(items: Iterable<unknown>): boolean {
  const [first] = items;
  return first !== undefined;
}
