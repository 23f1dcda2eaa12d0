/**
 * Serves DescribeAcls, CreateAcls and DeleteAcls from the cluster's grants. A request that
 * fails never leaves an ALLOW in force without a DENY that was meant to accompany it.
 */
import type { Grant } from "../../../core/cluster/access/types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  CREATE_ACLS,
  DELETE_ACLS,
  DESCRIBE_ACLS,
} from "../../protocol/kafka/messages/acls.ts";
import type { LazyResponseOf } from "../../protocol/kafka/schema.ts";
import { ACCESS_CHANGES_MAX } from "../../access_types.ts";
import { type AclFilter, isValidFilter, toGrant } from "./acl_bindings.ts";
import { AclListing, type AclMatch } from "./acl_listing.ts";
import {
  CLUSTER_ERROR_CODES,
  invalidRequest,
  reportAdminError,
} from "./admin_results.ts";
import type { ErrorFields } from "./errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/** The maximum number of bindings that a request creates or deletes, and of its filters. */
const BINDINGS_MAX = 10_000;
/** The end of the client ID with which MirrorMaker copies ACLs, as it does by default. */
const MIRROR_MAKER_SUFFIX = "replication-target-admin";

const INSECURE: ErrorFields = {
  errorCode: KAFKA_ERROR.SECURITY_DISABLED,
  errorMessage: "ACLs are disabled: the agent runs with --insecure",
};
const UNUSED: ErrorFields = {
  errorCode: KAFKA_ERROR.SECURITY_DISABLED,
  errorMessage:
    "The cluster uses only policy.csv, until an administrator adds an ACL or a user",
};

/** Returns the routes of the ACL requests. */
export function aclRoutes(context: KafkaContext): readonly Route[] {
  if (!context.service.access.isEnforced) {
    return [
      route(DESCRIBE_ACLS, () => INSECURE),
      route(
        CREATE_ACLS,
        (_call, { creations }) => failAll(creations, INSECURE),
      ),
      route(DELETE_ACLS, (_call, { filters }) => failAll(filters, INSECURE)),
    ];
  }
  const acls = new AclRequests(context);
  return [
    route(DESCRIBE_ACLS, (call, filter) => acls.describe(call, filter)),
    route(
      CREATE_ACLS,
      (call, { creations }) =>
        acls.create(call, creations).catch((error) =>
          failAll(creations, report(call, error))
        ),
    ),
    route(
      DELETE_ACLS,
      (call, { filters }) =>
        acls.delete(call, filters).catch((error) =>
          failAll(filters, report(call, error))
        ),
    ),
  ];
}

/** The handlers of an agent that authenticates its clients. */
class AclRequests {
  readonly #context: KafkaContext;
  readonly #listing: AclListing;

  constructor(context: KafkaContext) {
    this.#context = context;
    this.#listing = new AclListing(context.service.timeSlicer);
  }

  async describe(
    call: KafkaCall,
    filter: AclFilter,
  ): Promise<LazyResponseOf<typeof DESCRIBE_ACLS>> {
    try {
      const view = await this.#context.service.access.view(call);
      checkFilters([filter]);
      return { resources: await this.#listing.describe(call, view, filter) };
    } catch (error) {
      // MirrorMaker and UIs turn their ACL features off at this code, but fail at a denial.
      const isUnused = isProglogError(error, "permission_denied") &&
        !this.#context.service.access.isUsed;
      return isUnused ? UNUSED : report(call, error);
    }
  }

  async create(
    call: KafkaCall,
    creations: readonly AclFilter[],
  ): Promise<LazyResponseOf<typeof CREATE_ACLS>> {
    const { service } = this.#context;
    // MirrorMaker copies ACLs by default, but only an administrator may add the first one.
    if (
      !service.access.isUsed &&
      call.clientId.endsWith(MIRROR_MAKER_SUFFIX)
    ) {
      return failAll(creations, UNUSED);
    }
    await service.access.view(call, "alter");
    checkCount(creations, "ACLs");
    const parsed = creations.map(toGrant);
    const reason = parsed.find((item) => typeof item === "string");
    if (reason !== undefined) {
      const skipped = report(
        call,
        new ProglogError(
          "invalid_argument",
          `Cannot create any ACL of the request, because one is invalid: ${reason}`,
        ),
      );
      return {
        results: parsed.map((item) =>
          typeof item === "string"
            ? invalidRequest(`Cannot create the ACL: ${item}`)
            : skipped
        ),
      };
    }
    const grants = parsed.filter((item) => typeof item !== "string");
    const failures = await this.#change(call, "put", grants);
    return { results: grants.map((grant) => failures.get(grant) ?? {}) };
  }

  async delete(
    call: KafkaCall,
    filters: readonly AclFilter[],
  ): Promise<LazyResponseOf<typeof DELETE_ACLS>> {
    const view = await this.#context.service.access.view(call, "alter");
    checkFilters(filters);
    const matches: AclMatch[] = [];
    await this.#listing.scan(call, { view, filters }, (match) => {
      matches.push(match);
      checkCount(matches, "matching ACLs");
    });
    const grants = new Set(matches.map(({ grant }) => grant));
    const failures = await this.#change(call, "remove", grants);
    const byFilter = Map.groupBy(matches, ({ filter }) => filter);
    return {
      results: filters.map((filter) => {
        const own = byFilter.get(filter) ?? [];
        return {
          // Some clients check only the error of the filter.
          ...own.map(({ grant }) => failures.get(grant)).find(Boolean),
          matches: own.map(({ grant, binding }) => ({
            ...binding,
            ...failures.get(grant),
          })),
        };
      }),
    };
  }

  /**
   * Applies changes in atomic batches, starting with those that reduce access. It stops at
   * the first failure, and returns the errors of that batch and the later ones.
   */
  async #change(
    call: KafkaCall,
    operation: "put" | "remove",
    grants: Iterable<Grant>,
  ): Promise<ReadonlyMap<Grant, ErrorFields>> {
    const { service, warn } = this.#context;
    const { allow = [], deny = [] } = Object.groupBy(
      grants,
      ({ effect }) => effect,
    );
    const ordered = operation === "put"
      ? deny.concat(allow)
      : allow.concat(deny);
    for (let start = 0; start < ordered.length; start += ACCESS_CHANGES_MAX) {
      const changes = ordered.slice(start, start + ACCESS_CHANGES_MAX).map((
        entry,
      ) => ({ operation, entry }));
      try {
        const { unconfirmed } = await service.access.change(call, { changes });
        if (unconfirmed.length > 0) {
          warn(
            call,
            "a change of ACLs is unconfirmed",
            `These nodes may still use the old rules: ${
              unconfirmed.join(", ")
            }`,
          );
        }
      } catch (error) {
        const failure = report(call, error);
        return new Map(ordered.slice(start).map((grant) => [grant, failure]));
      }
    }
    return new Map();
  }
}

function checkFilters(filters: readonly AclFilter[]): void {
  checkCount(filters, "filters");
  if (filters.every(isValidFilter)) return;
  throw new ProglogError(
    "invalid_argument",
    "Invalid ACL filter: it has an unknown resource type, pattern type, operation or permission type",
  );
}

function checkCount(items: readonly unknown[], noun: string): void {
  if (items.length <= BINDINGS_MAX) return;
  throw new ProglogError(
    "too_large",
    `The request has more than ${BINDINGS_MAX} ${noun}`,
  );
}

function report(call: KafkaCall, error: unknown): ErrorFields {
  return reportAdminError(call, error, CLUSTER_ERROR_CODES);
}

function failAll(
  items: readonly unknown[],
  error: ErrorFields,
): { readonly results: readonly ErrorFields[] } {
  return { results: items.map(() => error) };
}
