/**
 * The model of replicated access. It keeps every revision that the operator has sent,
 * and derives from docs/reference/access.md the oldest one that each node may still use.
 */
import { fail } from "../../world/fail.ts";
import type { NodeWorld } from "../node_world.ts";
import { FILE_SUBJECT } from "../sim_policy.ts";

/** The actions that the clients attempt on the default log. */
export type Action = "produce" | "consume";

/** The action of a request for the offsets of a group that nobody has created. */
export type GroupAction = "describe-group";

/** A subject with a token, or else with its certificate. */
export interface Login {
  readonly subject: string;
  readonly token?: string | undefined;
  /** The stored token that `token` stands for, if that is a session. */
  readonly origin?: string;
}

/** A grant or denial for a user or for `ROLE`. */
export interface Rule {
  readonly holder: string;
  /** The name of a log, or a prefix followed by "*". */
  readonly pattern: string;
  readonly action: Action | "all";
  readonly effect: "allow" | "deny";
}

/** The only role. */
export const ROLE = "staff";

/** The access at one revision. */
export interface Rules {
  users: Record<string, "enabled" | "disabled" | "deleted">;
  /** The subjects that were deleted at some time. */
  recreated: string[];
  /** The tokens that have not been revoked. */
  tokens: Login[];
  /** The sessions that have ended with a logout. */
  loggedOut: string[];
  members: string[];
  grants: Rule[];
  /** The subjects that have a grant on the group of `GroupAction`. */
  groupReaders: string[];
  isGrantsOnly: boolean;
}

/** The state of a node when a revision was acknowledged. */
interface NodeMark {
  readonly id: string;
  readonly incarnation: number;
  readonly monotonicMs: number;
  readonly hasConfirmed: boolean;
}

/** The revisions that a node may use from some moment on. */
interface Bound {
  readonly revision: number;
  readonly reason: "confirmation" | "restart" | "age" | "none";
  readonly incarnation: number;
  /** Whether it may also be at revision 0. */
  readonly mayBeUnaware: boolean;
}

/** The bounds of all nodes at one moment, by name. */
export type Bounds = ReadonlyMap<string, Bound>;

/** A decision that a client has observed. */
export interface Observation {
  readonly operation: string;
  readonly host: string;
  readonly login: Login;
  readonly action: Action | GroupAction;
  readonly isAllowed: boolean;
}

/** The history of a cluster's access. */
export class AccessModel {
  /** The rules by revision. The last may not be acknowledged yet. */
  readonly revisions: Rules[] = [{
    users: {},
    recreated: [],
    tokens: [],
    loggedOut: [],
    members: [],
    grants: [],
    groupReaders: [],
    isGrantsOnly: false,
  }];
  /** All tokens and sessions that were sent, including those that have ended. */
  readonly tokens: Login[] = [];
  /** The bounds at the time that each marker record was sent, by its value. */
  readonly markers = new Map<string, Bounds>();
  readonly #marks: ReadonlyMap<string, NodeMark>[] = [new Map()];
  readonly #world: NodeWorld;
  readonly #ageMaxMs: number;

  constructor(world: NodeWorld, ageMaxMs: number) {
    this.#world = world;
    this.#ageMaxMs = ageMaxMs;
  }

  /** The last acknowledged revision. */
  get revision(): number {
    return this.#marks.length - 1;
  }

  /** Records that the next revision is acknowledged, and the nodes that have confirmed it. */
  acknowledge(confirmedIds: readonly string[]): void {
    const { nodes, hosts } = this.#world;
    this.#marks.push(
      new Map(
        nodes.values().map(({ name, id, incarnation }) => [name, {
          id,
          incarnation,
          monotonicMs: hosts.get(name)!.nowMs,
          hasConfirmed: confirmedIds.includes(`${id}/${incarnation}`),
        }]),
      ),
    );
  }

  /** Returns the bounds for a request that is sent now. */
  getBounds(): Bounds {
    return new Map(
      this.#world.nodes.keys().map((name) => [name, this.#getBound(name)]),
    );
  }

  /**
   * Returns the nodes that have not confirmed the last revision, each with the logins
   * whose reads would show that it still uses the revision that it confirmed last.
   */
  listStaleTargets(logins: readonly Login[]): { host: string; login: Login }[] {
    return [...this.#world.nodes.keys()].flatMap((host) => {
      const confirmed = this.#marks.findLastIndex((byName) =>
        byName.get(host)?.hasConfirmed
      );
      if (confirmed < 0) return [];
      return logins.filter((login) =>
        permits(this.revisions[confirmed], login, "consume") !==
        permits(this.revisions[this.revision], login, "consume")
      ).map((login) => ({ host, login }));
    });
  }

  /** Fails unless a revision within the bounds explains a decision. */
  check(
    bounds: Bounds,
    { operation, host, login, action, isAllowed }: Observation,
  ): void {
    const own = bounds.get(host);
    const isSameProcess =
      own?.incarnation === this.#world.nodes.get(host)!.incarnation;
    // A forwarded append may be refused by any node that acts as the leader.
    const deciders = isSameProcess && (isAllowed || action === "consume")
      ? [own!]
      : [...bounds.values()];
    const oldest = Math.min(...deciders.map(({ revision }) => revision));
    const candidates = this.revisions.slice(oldest);
    if (!isSameProcess || deciders.some(({ mayBeUnaware }) => mayBeUnaware)) {
      candidates.push(this.revisions[0]);
    }
    const decision = isAllowed ? "allowed" : "refused";
    this.#world.countEvent(`access_${operation}_${decision}`);
    this.#world.countEvent(`access_bound_${own?.reason ?? "none"}`);
    // Kafka refuses with an authorization code, which an ended credential never causes.
    const explains = (rules: Rules) =>
      permits(rules, login, action) === isAllowed &&
      (operation !== "kafka" || authenticates(rules, login));
    if (candidates.some(explains)) return;
    fail(
      `Access: ${host} ${decision} ${operation} to ${
        login.token ?? login.subject
      }, but must use revision ${oldest} or later (${own?.reason}): ${
        JSON.stringify(this.revisions[oldest])
      }`,
    );
  }

  #getBound(name: string): Bound {
    const { id, incarnation, isSynced, damagedSegment } = this.#world.nodes.get(
      name,
    )!;
    const { nowMs } = this.#world.hosts.get(name)!;
    const marks = this.#marks.map((byName) => byName.get(name));
    // Exemption: a node that has never stored a change does not know of the age limit.
    const keepsEntries = isSynced && damagedSegment === undefined;
    const mayBeUnaware = !marks.some((mark) =>
      mark?.hasConfirmed && mark.id === id &&
      (keepsEntries || mark.incarnation === incarnation)
    );
    const common = { incarnation, mayBeUnaware };
    for (let revision = this.revision; revision > 0; revision--) {
      const mark = marks[revision];
      if (mark?.incarnation !== incarnation) {
        return { ...common, revision, reason: "restart" };
      }
      if (mark.hasConfirmed) {
        return { ...common, revision, reason: "confirmation" };
      }
      if (nowMs - mark.monotonicMs > this.#ageMaxMs) {
        return { ...common, revision, reason: "age" };
      }
    }
    return { ...common, revision: 0, reason: "none" };
  }
}

/** Reports whether the rules accept the credential of a login. */
export function authenticates(
  rules: Rules,
  { subject, token, origin }: Login,
): boolean {
  if (rules.loggedOut.includes(token)) return false;
  const isValid = token === undefined
    ? !rules.recreated.includes(subject)
    : rules.tokens.some((it) => it.token === (origin ?? token));
  return isValid && (rules.users[subject] ?? "enabled") === "enabled";
}

function permits(
  rules: Rules,
  login: Login,
  action: Action | GroupAction,
): boolean {
  if (!authenticates(rules, login)) return false;
  const { subject } = login;
  const isRecreated = rules.recreated.includes(subject);
  const usesFile = subject === FILE_SUBJECT && !isRecreated;
  const own = rules.grants.filter(({ holder }) =>
    holder === ROLE ? rules.members.includes(subject) : holder === subject
  );
  if (action === "describe-group") {
    if (rules.groupReaders.includes(subject)) return true;
    // Without the setting, any permission suffices for a group that has no owner.
    return !rules.isGrantsOnly &&
      (usesFile || own.some(({ effect }) => effect === "allow"));
  }
  const effects = own.filter((rule) =>
    (rule.action === action || rule.action === "all") &&
    new RegExp(`^${rule.pattern.replace("*", ".*")}$`).test("default")
  ).map(({ effect }) => effect);
  if (effects.includes("deny")) return false;
  return effects.length > 0 || usesFile;
}
