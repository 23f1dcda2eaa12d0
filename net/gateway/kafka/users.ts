/**
 * Serves DescribeClientQuotas and DescribeUserScramCredentials. A Kafka user is a
 * subject. Its quotas are this node's rate limits, and it has no SCRAM credentials.
 */
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  DESCRIBE_CLIENT_QUOTAS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
} from "../../protocol/kafka/messages/admin.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import {
  DEFAULT_SUBJECT,
  findLimit,
  type LimitRule,
} from "../../service/limits/limit_rules.ts";
import { CLUSTER_ERROR_CODES, invalidRequest } from "./admin_results.ts";
import { type ErrorFields, reportError } from "./errors.ts";
import { type KafkaContext, type Route, route } from "./route.ts";

type Filter = RequestOf<typeof DESCRIBE_CLIENT_QUOTAS>;

const MATCH = { exact: 0, default: 1, any: 2 } as const;
const ENTITY_TYPES: readonly string[] = ["user", "client-id", "ip"];
/** The quota keys and their resources. Kafka has no key for a rate of requests. */
const QUOTAS = [["consumer_byte_rate", "bytes"], [
  "producer_byte_rate",
  "bytes",
], ["request_rate", "requests"]] as const;

/** Returns the routes that describe users. */
export function userRoutes({ service }: KafkaContext): readonly Route[] {
  return [
    route(DESCRIBE_CLIENT_QUOTAS, async (call, filter) => {
      try {
        const rules = await service.cluster.limitRules(call);
        return checkFilter(filter) ?? describeQuotas(rules, filter);
      } catch (error) {
        return reportError(call, error, CLUSTER_ERROR_CODES);
      }
    }),
    route(DESCRIBE_USER_SCRAM_CREDENTIALS, (_call, { users }) => ({
      results: [...new Set(users.map(({ name }) => name))].map((user) => ({
        user,
        errorCode: KAFKA_ERROR.RESOURCE_NOT_FOUND,
        errorMessage: "The user has no credentials: SCRAM is not supported",
      })),
    })),
  ];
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

function describeQuotas(
  rules: readonly LimitRule[],
  { components, strict }: Filter,
): ResponseOf<typeof DESCRIBE_CLIENT_QUOTAS> {
  // A strict filter excludes the entity types that it does not name.
  if (strict && components.length === 0) return { entries: [] };
  const bySubject = Map.groupBy(rules, ({ subject }) => subject);
  const entries = [...bySubject].flatMap(([subject, ownRules]) => {
    const entityName = subject === DEFAULT_SUBJECT ? null : subject;
    const matches = components.every(({ entityType, matchType, match }) =>
      entityType === "user" && (matchType === MATCH.any || match === entityName)
    );
    const values = QUOTAS.map(([key, resource]) => ({
      key,
      value: findLimit({ rules: ownRules }, subject, resource),
    })).filter(({ value }) => value < Infinity);
    if (!matches || values.length === 0) return [];
    return { entity: [{ entityType: "user", entityName }], values };
  });
  return { entries };
}
