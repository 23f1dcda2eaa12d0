/** Serves DescribeUserScramCredentials and AlterUserScramCredentials. */
import {
  findIterationsProblem,
  SCRAM_MECHANISMS,
  toPasswordHash,
} from "../../passwords.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  ALTER_USER_SCRAM_CREDENTIALS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
} from "../../protocol/kafka/messages/admin.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { Service } from "../../service/service.ts";
import {
  CLUSTER_ERROR_CODES,
  mapItems,
  reportAdminError,
} from "./admin_results.ts";
import type { ErrorFields, ErrorTable } from "./errors.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { findNameProblem, listEntries, type UserChange } from "./users.ts";

type AlterRequest = RequestOf<typeof ALTER_USER_SCRAM_CREDENTIALS>;
type Alteration = AlterRequest["deletions" | "upsertions"][number];

const ERROR_CODES: ErrorTable = {
  ...CLUSTER_ERROR_CODES,
  invalid_argument: KAFKA_ERROR.UNACCEPTABLE_CREDENTIAL,
  not_found: KAFKA_ERROR.RESOURCE_NOT_FOUND,
};
const NOT_FOUND: ErrorFields = {
  errorCode: KAFKA_ERROR.RESOURCE_NOT_FOUND,
  errorMessage: "The user has no such SCRAM credential",
};
const DUPLICATE: ErrorFields = {
  errorCode: KAFKA_ERROR.DUPLICATE_RESOURCE,
  errorMessage: "The request names this credential more than once",
};

/** Returns the routes that manage passwords. */
export function scramCredentialRoutes(
  context: KafkaContext,
): readonly Route[] {
  const { service } = context;
  return [
    route(
      DESCRIBE_USER_SCRAM_CREDENTIALS,
      (call, { users }) =>
        describeCredentials(context, call, users.map(({ name }) => name))
          .catch((error) => {
            const fields = reportAdminError(call, error, CLUSTER_ERROR_CODES);
            return {
              ...fields,
              results: users.map(({ name }) => ({ user: name, ...fields })),
            };
          }),
    ),
    route(
      ALTER_USER_SCRAM_CREDENTIALS,
      async (call, { deletions, upsertions }) => {
        const byUser = Map.groupBy(
          [...deletions, ...upsertions],
          ({ name }) => name,
        );
        const results = await mapItems(
          [...byUser],
          async ([user, alterations]) => ({
            user,
            ...await alterCredentials(service, call, alterations).catch((
              error,
            ) => reportAdminError(call, error, ERROR_CODES)),
          }),
        );
        return { results };
      },
    ),
  ];
}

async function describeCredentials(
  context: KafkaContext,
  call: KafkaCall,
  names: readonly string[],
): Promise<ResponseOf<typeof DESCRIBE_USER_SCRAM_CREDENTIALS>> {
  const subject = names.length === 1 ? names[0] : undefined;
  const entries = await listEntries(context, call, {
    kind: "password",
    subject,
  });
  const stored = Map.groupBy(entries, (entry) => entry.subject);
  const requested = Map.groupBy(
    names.length > 0 ? names : stored.keys(),
    (name) => name,
  );
  const results = Array.from(requested, ([user, copies]) => {
    if (copies.length > 1) return { user, ...DUPLICATE };
    const credentials = stored.get(user)?.map(({ mechanism, iterations }) => ({
      mechanism: SCRAM_MECHANISMS.indexOf(mechanism) + 1,
      iterations,
    }));
    return credentials ? { user, credentials } : { user, ...NOT_FOUND };
  });
  return { results };
}

/** Applies all alterations of one user, or none. */
async function alterCredentials(
  { access }: Service,
  call: KafkaCall,
  alterations: readonly Alteration[],
): Promise<ErrorFields | undefined> {
  const mechanisms = new Set(alterations.map(({ mechanism }) => mechanism));
  if (mechanisms.size < alterations.length) return DUPLICATE;
  const changes: UserChange[] = [];
  for (const alteration of alterations) {
    const change = toChange(alteration);
    if ("errorCode" in change) return change;
    changes.push(change);
  }
  // The service ignores the removal of a missing entry, but Kafka reports it.
  const removals = changes.filter(({ operation }) => operation === "remove");
  if (removals.length > 0) {
    const { results } = await access.change(call, {
      changes: removals,
      dryRun: true,
      force: true,
    });
    if (results.some(({ outcome }) => outcome === "unchanged")) {
      return NOT_FOUND;
    }
  }
  try {
    await access.change(call, { changes });
  } catch (error) {
    if (!isProglogError(error) || error.details["kind"] !== "access_consent") {
      throw error;
    }
    // Kafka's request has no field with which to consent.
    return {
      errorCode: KAFKA_ERROR.UNACCEPTABLE_CREDENTIAL,
      errorMessage: `${error.message} with \`proglog users password set\``,
    };
  }
  return undefined;
}

function toChange(alteration: Alteration): UserChange | ErrorFields {
  const mechanism = SCRAM_MECHANISMS[alteration.mechanism - 1];
  if (mechanism === undefined) {
    return {
      errorCode: KAFKA_ERROR.UNSUPPORTED_SASL_MECHANISM,
      errorMessage: `Unknown SCRAM mechanism ${alteration.mechanism}`,
    };
  }
  const isUpsertion = "salt" in alteration;
  const errorMessage = findNameProblem(alteration.name) ??
    (isUpsertion ? findIterationsProblem(alteration.iterations) : undefined);
  if (errorMessage !== undefined) {
    return { errorCode: KAFKA_ERROR.UNACCEPTABLE_CREDENTIAL, errorMessage };
  }
  const key = {
    kind: "password",
    subject: alteration.name,
    mechanism,
  } as const;
  if (!isUpsertion) return { operation: "remove", entry: key };
  const hash = toPasswordHash(alteration.saltedPassword, {
    ...alteration,
    mechanism,
  });
  return { operation: "put", entry: { ...key, ...hash } };
}
