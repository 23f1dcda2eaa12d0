/**
 * The policies under which every operation is attempted, and a model of
 * docs/reference/access.md that says what each of them permits.
 */
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import {
  ACTIONS,
  type PolicyAction as Action,
} from "../../../../core/actions.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";

/** One line of a policy: an action on a name, or on a prefix followed by "*". */
export type Grant = readonly [action: Action, pattern: string];

/** Reports whether a caller with some grants may run an operation. */
export type Requirement = (grants: readonly Grant[]) => boolean;

/** A policy that gives `grants` to the subject "alice". */
export interface Policy {
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly authorizer: Authorizer;
}

/** Requires an action on a log or topic. The name "*" stands for the cluster. */
export function has(action: Action, name: string): Requirement {
  const matches = (pattern: string) =>
    pattern.endsWith("*")
      ? name.startsWith(pattern.slice(0, -1))
      : name === pattern;
  return (grants) =>
    grants.some((grant) => grant[0] === action && matches(grant[1]));
}

/** Requires one of some actions on a resource such as "group:billing". No rule for logs grants it. */
export function isGranted(resource: string, ...actions: Action[]): Requirement {
  const isMet = anyOf(...actions.map((action) => has(action, resource)));
  return (grants) => isMet(grants.filter(([, name]) => name.includes(":")));
}

export const MAY_USE_FOREIGN_GROUP: Requirement = anyOf(
  has("admin", "*"),
  isGranted("group:foreign", "consume", "admin"),
);
export const MAY_DELETE_FOREIGN_GROUP: Requirement = anyOf(
  has("admin", "*"),
  isGranted("group:foreign", "admin"),
);

/** Requires all of `requirements`. */
export function allOf(...requirements: Requirement[]): Requirement {
  return (grants) => requirements.every((isMet) => isMet(grants));
}

/** Requires at least one of `requirements`. */
export function anyOf(...requirements: Requirement[]): Requirement {
  return (grants) => requirements.some((isMet) => isMet(grants));
}

/** Requires one of the actions that make a log or topic visible. */
export function canSee(name: string): Requirement {
  return anyOf(has("consume", name), has("produce", name), has("admin", name));
}

export const CLUSTER_ADMIN: Requirement = has("admin", "*");
export const ANY_PERMISSION: Requirement = (grants) => grants.length > 0;
/** Requires a node's certificate, which no permission replaces. */
export const NO_CLIENT: Requirement = () => false;
/** Requires only a certificate or a token. */
export const AUTHENTICATED: Requirement = () => true;

/** The logs that requests name, and those that they affect indirectly. */
const NAMED_LOGS = ["orders", "orders-answer", "orders-keys", "orders-topic"];
const INDIRECT_LOGS = ["orders.dead", "orders-new", "orders-topic/1"];

/** Patterns that select the resources named "foreign", and patterns that nearly do. */
const FOREIGN = ["cursor:orders:foreign", "queue:orders:for*", "group:for*"];
const NOT_FOREIGN = ["cursor:other:foreign", "queue:orders:for", "group:for"];
const READER: readonly Grant[] = [["consume", "orders*"]];

/** The policies. One that permits less comes before one that permits more. */
export const POLICIES: readonly Policy[] = await Promise.all([
  ...subsetsOf(ACTIONS).map((actions) => createPolicy(actions, ["orders*"])),
  createPolicy(["consume", "admin"], FOREIGN),
  createPolicy(["consume", "admin"], NOT_FOREIGN, READER),
  createPolicy(["consume"], FOREIGN, READER),
  createPolicy(["admin"], FOREIGN, READER),
  createPolicy(ACTIONS, ["default"]),
  createPolicy(ACTIONS, NAMED_LOGS),
  createPolicy(ACTIONS, INDIRECT_LOGS),
  ...ACTIONS.map((action) => createPolicy([action], ["*"])),
  createPolicy(ACTIONS.filter((action) => action !== "admin"), ["*"]),
  createPolicy(ACTIONS, ["*"]),
]);

/** The policy that permits everything. */
export const FULL_ACCESS: Policy = POLICIES.at(-1)!;

/** The denials of the resources that each setup of an operation creates. */
const RESOURCE_DENIALS: Readonly<Record<string, string>> = {
  withCursors: "all:cursor:orders:*",
  withQueues: "all:queue:orders:*",
  withGroups: "all:group:*",
  withMembers: "all:group:*",
  withShareQueues: "all:group:*",
  withTransactionalIds: "all:transaction:*",
};
/** The routes that need "admin" in the file, but only "describe" in grants. */
const STATUS_ROUTES =
  /\/(GetStatus|Members|GetEvents|GetRates)$|DescribeQuorum/;
/** The routes that need "consume" in the file, but only "describe" in grants. */
const OFFSET_ROUTES =
  /ListOffsets|OffsetForLeaderEpoch|OffsetFetch|(Consumer|Share)Group(Heartbeat|Describe)|DescribeShareGroupOffsets/;

/**
 * Returns the permissions whose denial must fail an operation: those without which
 * no policy meets its requirement, and those on the resources that it uses.
 */
export function listDenials(
  isMet: Requirement,
  { request: { route }, setup }: {
    readonly request: { readonly route: string };
    readonly setup?: { readonly name: string };
  },
): string[] {
  // A client's RelayProducer has no effect, and a node's passes the checks of its Kafka API.
  if (isMet([]) || route.endsWith("/RelayProducer")) return [];
  if (/\/(List|Abort)Transaction/.test(route)) return ["all:transaction:*"];
  if (route === "Kafka DescribeProducers") return ["consume:*"];
  const isMetBy = (actions: readonly Action[], ...patterns: string[]) =>
    isMet(
      actions.flatMap((action) =>
        patterns.map((name): Grant => [action, name])
      ),
    );
  const resources = ["group:*", "transaction:*", "cursor:*", "queue:*"];
  const denials = [RESOURCE_DENIALS[setup?.name ?? ""] ?? []].flat();
  if (!isMetBy(ACTIONS, "orders*", "default", ...resources)) {
    const action = STATUS_ROUTES.test(route) ? "describe" : "admin";
    return denials.length > 0 ? denials : [`${action}:cluster`];
  }
  if (isMetBy(ACTIONS, ...resources)) {
    return denials.length > 0 ? denials : ["all:group:* all:transaction:*"];
  }
  // A grant on the resource can take the place of "admin" on its log.
  const needed = ACTIONS.filter((action) =>
    action !== "admin" || denials.length === 0
  ).filter((action) =>
    !isMetBy(ACTIONS.filter((other) => other !== action), "*", ...resources)
  ).map((action) => OFFSET_ROUTES.test(route) ? "describe" : action);
  return [
    ...(needed.length > 0 ? needed : ["all"]).map((action) => `${action}:*`),
    ...denials,
  ];
}

/** Reports whether `a` permits all that `b` does, and more. */
export function permitsMore(a: Policy, b: Policy): boolean {
  const includes = (outer: Policy, inner: Policy) =>
    inner.grants.every((grant) => has(...grant)(outer.grants));
  return includes(a, b) && !includes(b, a);
}

function subsetsOf<T>(items: readonly T[]): T[][] {
  return Array.from(
    { length: 2 ** items.length },
    (_, bits) => items.filter((_, position) => bits & (1 << position)),
  );
}

/** Returns a policy that gives "alice" each action on each pattern, and `otherGrants`. */
export async function createPolicy(
  actions: readonly Action[],
  patterns: readonly string[],
  otherGrants: readonly Grant[] = [],
): Promise<Policy> {
  const grants = actions.flatMap((action) =>
    patterns.map((pattern): Grant => [action, pattern])
  ).concat(otherGrants);
  const policy = [
    "p, bob, *, *",
    ...grants.map(([action, pattern]) => `p, alice, ${pattern}, ${action}`),
  ].join("\n");
  return {
    name: `${actions.join("+") || "nothing"} on ${patterns.join(",")}` +
      otherGrants.map((grant) => `, ${grant.join(" on ")}`).join(""),
    grants,
    authorizer: await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
  };
}
