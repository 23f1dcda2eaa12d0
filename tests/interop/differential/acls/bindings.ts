/** The sets of ACLs that are compared, and their notation. */
import assert from "node:assert/strict";
import type { Message } from "../codec.ts";

/** Kafka's enumerations. The index of a name is its code. */
const TYPES = "Unknown Any Topic Group Cluster TransactionalId".split(" ");
const PATTERNS = "Unknown Any Match Literal Prefixed".split(" ");
const PERMISSIONS = "Unknown Any Deny Allow".split(" ");
export const OPERATIONS =
  ("Unknown Any All Read Write Create Delete Alter Describe ClusterAction " +
    "DescribeConfigs AlterConfigs IdempotentWrite").split(" ");

/** Parses "PERMISSION OPERATION TYPE [NAME [PATTERN [PRINCIPAL [HOST]]]]". "-" is null. */
export function parseBinding(text: string): Message {
  const [
    permission,
    operation,
    type,
    resourceName = "kafka-cluster",
    pattern = "Literal",
    principal = "User:nobody",
    host = "*",
  ] = text.split(" ").map((word) => word === "-" ? null : word);
  const toCode = (names: unknown[], name: unknown) => {
    assert(names.includes(name), `Unknown word ${name}`);
    return names.indexOf(name);
  };
  return {
    resourceType: toCode(TYPES, type),
    resourceName,
    resourcePatternType: toCode(PATTERNS, pattern),
    principal,
    host,
    operation: toCode(OPERATIONS, operation),
    permissionType: toCode(PERMISSIONS, permission),
  };
}

/** Parses a filter, which has the notation of a binding. */
export function parseFilter(text: string): Message {
  const binding = parseBinding(text);
  return {
    resourceTypeFilter: binding.resourceType,
    resourceNameFilter: binding.resourceName,
    patternTypeFilter: binding.resourcePatternType,
    principalFilter: binding.principal,
    hostFilter: binding.host,
    operation: binding.operation,
    permissionType: binding.permissionType,
  };
}

/** Formats a binding of a response. */
export function formatBinding(acl: Message): string {
  return [
    PERMISSIONS[acl.permissionType],
    OPERATIONS[acl.operation],
    TYPES[acl.resourceType],
    acl.resourceName,
    PATTERNS[acl.patternType],
    acl.principal,
    acl.host,
  ].join(" ");
}

/** The filter that matches every binding. */
export const EVERY_ACL = "Any Any Any - Any - -";

/** The operations of each type of resource. */
const OPERATIONS_BY_TYPE = {
  Topic: "Read Write Create Delete Alter Describe DescribeConfigs AlterConfigs",
  Group: "Read Delete Describe DescribeConfigs AlterConfigs",
  TransactionalId: "Write Describe",
  Cluster: "Create Alter Describe DescribeConfigs AlterConfigs IdempotentWrite",
};

/** The ACLs of the user "nobody", and the type of resource whose requests they decide. */
export interface AclSet {
  readonly name: string;
  /** If it is undefined, all requests are sent. */
  readonly type?: string;
  readonly acls: readonly string[];
}

/** Returns the sets that allow only one operation on a type, and those that deny only one. */
function varyOperations(type: string, operations: string): AclSet[] {
  const select = (type: string) =>
    type === "Cluster" ? type : `${type} $ Prefixed`;
  const others = type === "Cluster" ? [] : ["Topic", "Group", "TransactionalId"]
    .filter((other) => other !== type).map((other) =>
      `Allow All ${select(other)}`
    );
  return [
    { name: `${type}: none`, type, acls: others },
    ...["All", ...operations.split(" ")].flatMap((operation) => [
      {
        name: `${type}: allow ${operation}`,
        type,
        acls: [...others, `Allow ${operation} ${select(type)}`],
      },
      {
        name: `${type}: deny ${operation}`,
        type,
        acls: [
          ...others,
          `Allow All ${select(type)}`,
          `Deny ${operation} ${select(type)}`,
        ],
      },
    ]),
  ];
}

/** The sets of ACLs. The topic "$t", the groups "$g" and "$s" and the transactional ID "$x" exist. */
export const ACL_SETS: readonly AclSet[] = [
  ...Object.entries(OPERATIONS_BY_TYPE).flatMap(([type, operations]) =>
    varyOperations(type, operations)
  ),
  ...Object.entries({
    "no ACLs": [],
    "only the cluster": ["Allow All Cluster"],
    "producer": [
      "Allow Write Topic $t",
      "Allow Describe Topic $t",
      "Allow Create Topic $t",
      "Allow Write TransactionalId $x",
      "Allow Describe TransactionalId $x",
      "Allow IdempotentWrite Cluster",
    ],
    "consumer": [
      "Allow Read Topic $t",
      "Allow Describe Topic $t",
      "Allow Read Group $g",
      "Allow Read Group $s",
    ],
    "wildcards for everyone": ["Topic", "Group", "TransactionalId"].map((
      type,
    ) => `Allow All ${type} * Literal User:*`),
    "other names": [
      "Topic $",
      "Topic $tt Prefixed",
      "Topic $T",
      "Group $*",
      "Group * Prefixed",
      "TransactionalId $*",
      "Topic $t Literal User:Nobody",
    ].map((name) => `Allow All ${name}`),
    "denials of names": [
      "Allow All Cluster",
      "Allow All Topic *",
      "Deny All Topic $t",
      "Deny All Topic $n Prefixed",
      "Allow All Group $g",
      "Deny All Group d Prefixed",
      "Allow All TransactionalId $x",
      "Deny All TransactionalId *",
    ],
    "denial for everyone": [
      "Allow All Topic $t",
      "Deny Read Topic $t Prefixed User:*",
    ],
  }).map(([name, acls]) => ({ name, acls })),
];

/** The bindings to which the filters are applied. */
export const FILTERED_ACLS: readonly string[] = [
  "Allow Read Topic orders",
  "Allow All Topic orders",
  "Deny Read Topic orders",
  "Allow Read Topic orders Prefixed",
  "Allow Write Topic o Prefixed",
  "Allow Read Topic orders-eu Prefixed",
  "Allow Describe Topic *",
  "Allow Read Topic orders Literal User:*",
  "Allow Read Topic orders Literal User:a:b",
  "Allow Read Group orders",
  "Allow Read Group ord*",
  "Allow Read Group * Prefixed",
  "Allow Read Group gruppe-ä",
  "Allow Write TransactionalId orders",
  "Allow All Cluster",
  "Allow IdempotentWrite Cluster",
];

/** The filters of DescribeAcls and DeleteAcls. */
export const FILTERS: readonly string[] = [
  ...["Any", "Match", "Literal", "Prefixed"].flatMap((pattern) =>
    [
      "Any -",
      "Any orders",
      "Topic orders",
      "Any *",
      "Group ord*",
      "Any kafka-cluster",
      "Any ",
    ].map((resource) => `Any Any ${resource} ${pattern} - -`)
  ),
  ...["Deny Any", "Allow Read", "Any All", "Any Describe", "Any ClusterAction"]
    .map((entry) => `${entry} Any - Any - -`),
  ...[
    "User:* -",
    "User:nobody *",
    "User:a:b -",
    "Group:nobody -",
    "- 127.0.0.1",
  ].map((entry) => `Any Any Any - Any ${entry}`),
];
