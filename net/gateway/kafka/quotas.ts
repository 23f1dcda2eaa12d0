/**
 * Serves DescribeClientQuotas and AlterClientQuotas. Changes go to the cluster's
 * quotas. Descriptions also include the rules of this node's `--limit`.
 */
import type { Quota } from "../../../core/cluster/access/types.ts";
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  ALTER_CLIENT_QUOTAS,
  DESCRIBE_CLIENT_QUOTAS,
} from "../../protocol/kafka/messages/admin.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import { DEFAULT_SUBJECT } from "../../service/limits/limit_rules.ts";
import type { Service } from "../../service/service.ts";
import {
  CLUSTER_ERROR_CODES,
  invalidRequest,
  reportAdminError,
  runDistinct,
} from "./admin_results.ts";
import type { ErrorFields, ErrorTable } from "./errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { fromKafkaUser, toKafkaUser } from "./acl_bindings.ts";
import { findNameProblem, listEntries, type UserChange } from "./users.ts";

type Alteration = RequestOf<typeof ALTER_CLIENT_QUOTAS>["entries"][number];
type Limit = Omit<Quota, "kind">;
type Filter = RequestOf<typeof DESCRIBE_CLIENT_QUOTAS>;

const MATCH = { exact: 0, default: 1, any: 2 } as const;
const ENTITY_TYPES: readonly string[] = ["user", "client-id", "ip"];
/** The quota keys and their resources. Kafka has no key for a rate of requests. */
export const RESOURCES_BY_KEY: ReadonlyMap<string, string> = new Map([
  ["consumer_byte_rate", "consume-bytes"],
  ["producer_byte_rate", "produce-bytes"],
  ["request_rate", "requests"],
]);
/** The keys of Kafka that cannot be set. Removing one succeeds without effect. */
const UNENFORCED_KEYS: readonly string[] = [
  "request_percentage",
  "controller_mutation_rate",
];
const ERROR_CODES: ErrorTable = {
  ...CLUSTER_ERROR_CODES,
  not_found: KAFKA_ERROR.INVALID_REQUEST,
};

/** Returns the routes that manage quotas. */
export function quotaRoutes(context: KafkaContext): readonly Route[] {
  const { service } = context;
  return [
    route(DESCRIBE_CLIENT_QUOTAS, async (call, filter) => {
      try {
        const subject = filter.components[0]?.match ?? undefined;
        const quotas = await listEntries(context, call, {
          kind: "quota",
          subject,
        });
        // The listing has checked the caller's permission.
        const { rules } = service.partitions.quota;
        return checkFilter(filter) ??
          describeQuotas([...rules, ...quotas], filter);
      } catch (error) {
        return reportAdminError(call, error, ERROR_CODES);
      }
    }),
    route(ALTER_CLIENT_QUOTAS, async (call, { entries, validateOnly }) => ({
      entries: await runDistinct(entries, {
        keyOf: ({ entity }) => JSON.stringify(entity),
        identify: ({ entity }) => ({ entity }),
        run: (alteration) =>
          alterQuotas(service, call, { ...alteration, dryRun: validateOnly }),
      }),
    })),
  ];
}

/** Applies all changes of one entity, or none. */
async function alterQuotas(
  { access }: Service,
  call: KafkaCall,
  alteration: Alteration & { readonly dryRun: boolean },
): Promise<Partial<ErrorFields>> {
  const problem = findEntityProblem(alteration) ?? findKeyProblem(alteration);
  if (problem !== undefined) return invalidRequest(problem);
  const subject = fromKafkaUser(
    alteration.entity[0]?.entityName ?? DEFAULT_SUBJECT,
  );
  const changes = alteration.changes.flatMap(
    ({ key, value, remove }): UserChange[] => {
      const resource = RESOURCES_BY_KEY.get(key);
      if (resource === undefined) return [];
      const entry = { kind: "quota", subject, resource } as const;
      return remove
        ? [{ operation: "remove", entry }]
        : [{ operation: "put", entry: { ...entry, max: value } }];
    },
  );
  if (changes.length === 0) return {};
  try {
    await access.change(call, { changes, dryRun: alteration.dryRun });
    return {};
  } catch (error) {
    return reportAdminError(call, error, ERROR_CODES);
  }
}

/** Returns the reason why an entity cannot have a quota, if there is one. */
export function findEntityProblem(
  { entity }: Pick<Alteration, "entity">,
): string | undefined {
  const other = entity.find(({ entityType }) => entityType !== "user");
  if (other !== undefined) {
    return `Cannot enforce a quota for the entity type ${
      quoteName(other.entityType)
    }: quotas apply only to users`;
  }
  if (entity.length !== 1) {
    return "The entity must name one user, or the default user";
  }
  const { entityName } = entity[0]!;
  return entityName === null ? undefined : findNameProblem(entityName);
}

function findKeyProblem({ changes }: Alteration): string | undefined {
  const keys = new Set<string>();
  for (const { key, remove } of changes) {
    if (keys.has(key)) {
      return `The entity has the quota ${quoteName(key)} twice`;
    }
    keys.add(key);
    if (
      RESOURCES_BY_KEY.has(key) || (remove && UNENFORCED_KEYS.includes(key))
    ) continue;
    return `Cannot enforce the quota ${
      quoteName(key)
    }: the supported keys are ${[...RESOURCES_BY_KEY.keys()].join(", ")}`;
  }
  return undefined;
}

function checkFilter({ components }: Filter): ErrorFields | undefined {
  const types = new Set<string>();
  for (const { entityType, matchType, match } of components) {
    if (!ENTITY_TYPES.includes(entityType)) {
      return {
        errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION,
        errorMessage: `Unknown entity type ${quoteName(entityType)}`,
      };
    }
    if (types.has(entityType)) {
      return invalidRequest(`The filter has the type "${entityType}" twice`);
    }
    types.add(entityType);
    if (matchType < MATCH.exact || matchType > MATCH.any) {
      return invalidRequest(`Unknown match type ${matchType}`);
    }
    if ((matchType === MATCH.exact) !== (match !== null)) {
      return invalidRequest(
        "An exact match needs a name, and other matches take none",
      );
    }
  }
  return undefined;
}

/** Describes the limits that match a filter. Later ones override earlier ones. */
function describeQuotas(
  rules: readonly Limit[],
  { components, strict }: Filter,
): ResponseOf<typeof DESCRIBE_CLIENT_QUOTAS> {
  // A strict filter excludes the entity types that it does not name.
  if (strict && components.length === 0) return { entries: [] };
  const bySubject = Map.groupBy(rules, ({ subject }) => subject);
  const entries = [...bySubject].flatMap(([subject, ownRules]) => {
    const entityName = subject === DEFAULT_SUBJECT
      ? null
      : toKafkaUser(subject);
    const matches = components.every(({ entityType, matchType, match }) =>
      entityType === "user" && (matchType === MATCH.any || match === entityName)
    );
    const limits = new Map(
      ownRules.map(({ resource, max }) => [resource, max]),
    );
    const values = [...RESOURCES_BY_KEY].flatMap(([key, resource]) => {
      const shared = resource === "requests" ? undefined : limits.get("bytes");
      const value = limits.get(resource) ?? shared;
      return value === undefined ? [] : { key, value };
    });
    if (!matches || values.length === 0) return [];
    return { entity: [{ entityType: "user", entityName }], values };
  });
  return { entries };
}
