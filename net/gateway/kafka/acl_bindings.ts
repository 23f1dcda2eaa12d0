/**
 * Converts between Kafka's ACL bindings and grants, and matches filters. The conversion
 * is one to one: a grant has a binding only if creating that binding yields the grant.
 */
import {
  ANONYMOUS,
  type Grant,
  type Principal,
} from "../../../core/cluster/access/types.ts";
import {
  isPlainName,
  NAME_CHARS_MAX,
  normalizeName,
  quoteName,
} from "../../../core/names.ts";
import type { DESCRIBE_ACLS } from "../../protocol/kafka/messages/acls.ts";
import type { RequestOf } from "../../protocol/kafka/schema.ts";

/** A filter for bindings. A null field matches every value. */
export type AclFilter = RequestOf<typeof DESCRIBE_ACLS>;
/** An ACL and the pattern of its resources. */
export type Binding = {
  readonly [Field in keyof AclFilter]: NonNullable<AclFilter[Field]>;
};

/** The codes of Kafka's operations, by the equivalent action. */
export const OPERATIONS = {
  "all": 2,
  "consume": 3,
  "produce": 4,
  "create": 5,
  "delete": 6,
  "alter": 7,
  "describe": 8,
  "describe-configs": 10,
  "alter-configs": 11,
  "idempotent-write": 12,
} as const;

/** The resource types that are supported, and the actions that Kafka defines for each. */
export const RESOURCE_TYPES = {
  log: {
    code: 2,
    name: "Topic",
    actions: [
      "consume",
      "produce",
      "create",
      "delete",
      "alter",
      "describe",
      "describe-configs",
      "alter-configs",
    ],
  },
  group: {
    code: 3,
    name: "Group",
    actions: [
      "consume",
      "delete",
      "describe",
      "describe-configs",
      "alter-configs",
    ],
  },
  cluster: {
    code: 4,
    name: "Cluster",
    actions: [
      "create",
      "alter",
      "describe",
      "describe-configs",
      "alter-configs",
      "idempotent-write",
    ],
  },
  transaction: {
    code: 5,
    name: "TransactionalId",
    actions: ["produce", "describe"],
  },
} as const;

/** The kind of a resource that a binding can name. */
export type BindingKind = keyof typeof RESOURCE_TYPES;

const KINDS = Object.keys(RESOURCE_TYPES) as readonly BindingKind[];
/** The names of all of Kafka's operations, by code. */
const OPERATION_NAMES = [
  "Unknown",
  "Any",
  "All",
  "Read",
  "Write",
  "Create",
  "Delete",
  "Alter",
  "Describe",
  "ClusterAction",
  "DescribeConfigs",
  "AlterConfigs",
  "IdempotentWrite",
  "CreateTokens",
  "DescribeTokens",
  "TwoPhaseCommit",
];
/** The code that matches every value of an enumeration in a filter. */
const ANY = 1;
const RESOURCE_TYPE_MAX = 7;
/** The codes of the pattern types. */
export const PATTERN = { match: 2, literal: 3, prefixed: 4 } as const;
/** The codes of the permission types. */
export const PERMISSION = { deny: 2, allow: 3 } as const;
const WILDCARD = "*";
const CLUSTER_NAME = "kafka-cluster";
const USER_PREFIX = "User:";
const KAFKA_ANONYMOUS = "ANONYMOUS";

/** Returns the subject that Kafka's name for a user stands for. */
export function fromKafkaUser(name: string): string {
  return name === KAFKA_ANONYMOUS ? ANONYMOUS : name;
}

/** Returns Kafka's name for a subject. A user named ANONYMOUS is also listed under that name. */
export function toKafkaUser(subject: string): string {
  return subject === ANONYMOUS ? KAFKA_ANONYMOUS : subject;
}

/** Returns the grant that enforces a binding exactly, or the reason why there is none. */
export function toGrant(binding: AclFilter): Grant | string {
  const { resourceType, patternType, operation, permissionType } = binding;
  const kind = KINDS.find((kind) => RESOURCE_TYPES[kind].code === resourceType);
  if (kind === undefined) {
    return "the resource type must be Topic, Group, TransactionalId or Cluster";
  }
  const type = RESOURCE_TYPES[kind];
  // Another action could permit a native operation, while Kafka would ignore it.
  const action = operation === OPERATIONS.all
    ? "all"
    : type.actions.find((action) => OPERATIONS[action] === operation);
  if (action === undefined) {
    return `the operation ${
      OPERATION_NAMES[operation] ?? operation
    } is not supported on a ${type.name}`;
  }
  if (patternType !== PATTERN.literal && patternType !== PATTERN.prefixed) {
    return "the pattern type must be LITERAL or PREFIXED";
  }
  if (
    permissionType !== PERMISSION.allow && permissionType !== PERMISSION.deny
  ) {
    return "the permission type must be ALLOW or DENY";
  }
  if (binding.host !== WILDCARD) {
    return `access cannot depend on the client's address, so the host must be "*", not ${
      quoteName(binding.host ?? "")
    }`;
  }
  const principal = toPrincipal(binding.principal ?? "");
  if (typeof principal === "string") return principal;
  const resource = toSelector({
    kind,
    name: binding.resourceName ?? "",
    isPrefix: patternType === PATTERN.prefixed,
  });
  if (typeof resource === "string") return resource;
  const effect = permissionType === PERMISSION.allow ? "allow" : "deny";
  return { kind: "grant", principal, resource, action, effect };
}

/** Returns the binding of a grant, or undefined if Kafka cannot express the grant. */
export function toBinding(
  { principal, resource, action, effect }: Grant,
): Binding | undefined {
  const { kind, name, isPrefix } = resource;
  if (kind === "cursor" || kind === "queue") return undefined;
  if (principal.kind === "role" || action === "admin") return undefined;
  // Kafka would read this literal name as its wildcard.
  if (name === WILDCARD && !isPrefix) return undefined;
  const binding = {
    resourceType: RESOURCE_TYPES[kind].code,
    resourceName: kind === "cluster" ? CLUSTER_NAME : name || WILDCARD,
    patternType: isPrefix && name !== "" ? PATTERN.prefixed : PATTERN.literal,
    principal: USER_PREFIX + (toKafkaUser(principal.name) || WILDCARD),
    host: WILDCARD,
    operation: OPERATIONS[action],
    permissionType: PERMISSION[effect],
  };
  return typeof toGrant(binding) === "string" ? undefined : binding;
}

/** Formats a binding, as in "DENY User:bob Read Topic:orders* from *". */
export function formatBinding(binding: Binding): string {
  const { resourceType: code, resourceName, principal, host } = binding;
  const type = Object.values(RESOURCE_TYPES).find((type) => type.code === code);
  const effect = binding.permissionType === PERMISSION.deny ? "DENY" : "ALLOW";
  const operation = OPERATION_NAMES[binding.operation];
  const end = binding.patternType === PATTERN.prefixed ? WILDCARD : "";
  const resource = `${type?.name ?? code}:${resourceName}${end}`;
  return `${effect} ${principal} ${operation} ${resource} from ${host}`;
}

/** Reports whether Kafka defines all codes of a filter. */
export function isValidFilter(filter: AclFilter): boolean {
  const isKnown = (code: number, max: number): boolean =>
    code >= ANY && code <= max;
  return isKnown(filter.resourceType, RESOURCE_TYPE_MAX) &&
    isKnown(filter.patternType, PATTERN.prefixed) &&
    isKnown(filter.operation, OPERATION_NAMES.length - 1) &&
    isKnown(filter.permissionType, PERMISSION.allow);
}

/** Reports whether a filter selects a binding. "User:*" and All match only themselves. */
export function matchesFilter(filter: AclFilter, binding: Binding): boolean {
  return (filter.principal === null ||
    filter.principal === binding.principal) &&
    (filter.host === null || filter.host === binding.host) &&
    matchesCode(filter.resourceType, binding.resourceType) &&
    matchesCode(filter.operation, binding.operation) &&
    matchesCode(filter.permissionType, binding.permissionType) &&
    matchesPattern(filter, binding);
}

/** Returns the principal to which all filters are restricted, if there is one. */
export function findPrincipal(
  filters: readonly AclFilter[],
): Principal | undefined {
  const text = filters[0]?.principal ?? "";
  if (filters.some(({ principal }) => principal !== text)) return undefined;
  const principal = toPrincipal(text);
  const isOne = typeof principal !== "string" && principal.name !== ANONYMOUS;
  return isOne ? principal : undefined;
}

function toPrincipal(text: string): Principal | string {
  if (!text.startsWith(USER_PREFIX)) {
    return `the principal must be User:NAME, not ${quoteName(text)}`;
  }
  const name = text.slice(USER_PREFIX.length);
  if (name === WILDCARD) return { kind: "everyone", name: "" };
  if (
    !isPlainName(name) || name.includes(WILDCARD) ||
    normalizeName(name) !== name
  ) {
    return `the user name ${
      quoteName(name)
    } must have 1 to ${NAME_CHARS_MAX} visible characters in Unicode NFC, without "*" or extra spaces`;
  }
  // A denial for a distinguished name would never apply to its certificate.
  if (/(^|, ?)CN=/i.test(name)) {
    return `the user of a certificate is its common name alone, not ${
      quoteName(name)
    }`;
  }
  return { kind: "user", name: fromKafkaUser(name) };
}

/** Replaces Kafka's names for the cluster and the wildcard, or returns why a name is invalid. */
function toSelector(pattern: Grant["resource"]): Grant["resource"] | string {
  const { kind, name, isPrefix } = pattern;
  if (name === (kind === "cluster" ? CLUSTER_NAME : WILDCARD) && !isPrefix) {
    return { kind, name: "", isPrefix: true };
  }
  if (kind === "cluster") {
    return `the cluster has the literal name "${CLUSTER_NAME}"`;
  }
  if (name === "") return "the resource name is empty";
  // A name with "/" could select the logs of another topic's partitions.
  if (kind !== "log" || /^[\w.-]+$/.test(name)) return pattern;
  return `${quoteName(name)} matches no Kafka topic; ` +
    (name.includes(WILDCARD)
      ? 'for a prefix, use the pattern type PREFIXED without "*"'
      : "for other topics, use `proglog access`");
}

function matchesCode(wanted: number, code: number): boolean {
  return wanted === ANY || wanted === code;
}

function matchesPattern(
  { resourceName: name, patternType }: AclFilter,
  binding: Binding,
): boolean {
  const isSameName = name === null || name === binding.resourceName;
  if (patternType !== PATTERN.match) {
    return isSameName && matchesCode(patternType, binding.patternType);
  }
  if (isSameName) return true;
  return binding.patternType === PATTERN.prefixed
    ? name.startsWith(binding.resourceName)
    : binding.resourceName === WILDCARD;
}
