/** The checks and defaults of the fields of access_types.ts. */
import {
  GRANT_ACTIONS,
  GRANTS_ONLY,
  RESOURCE_KINDS,
} from "../core/cluster/access/types.ts";
import type { Random } from "../core/env.ts";
import { ProglogError } from "../core/errors.ts";
import { oneOf } from "../core/text/arguments.ts";
import type {
  AccessChange,
  AccessInfo,
  AccessResource,
  AccessResourceInput,
} from "./access_types.ts";

/** The kinds of entries, in the order of listings. An entry refers only to earlier kinds. */
export const ACCESS_KINDS: readonly AccessInfo["kind"][] = [
  "user",
  "role",
  "membership",
  "grant",
  "quota",
  "token",
  "password",
  "certificate",
];

/** The checks of the fields that have a fixed set of values. */
export const ACCESS_ENUMS = {
  listedKind: oneOf(ACCESS_KINDS),
  kind: oneOf([...ACCESS_KINDS, "setting"] as const),
  setting: oneOf([GRANTS_ONLY.name]),
  operation: oneOf<AccessChange["operation"]>([
    "create",
    "update",
    "put",
    "remove",
  ]),
  state: oneOf(["enabled", "disabled", "deleted"] as const),
  mechanism: oneOf(["SCRAM-SHA-256", "SCRAM-SHA-512"] as const),
  principal: oneOf(["user", "role", "everyone"] as const),
  resource: oneOf(RESOURCE_KINDS),
  action: oneOf(GRANT_ACTIONS),
  effect: oneOf(["allow", "deny"] as const),
};

/** Returns a random ID for a request that changes access. */
export function createRequestId(random: Random): string {
  return Array.from({ length: 4 }, () => random.nextU32().toString(36)).join(
    "-",
  );
}

/** Runs a step for the change at `index`, and adds that position to its error. */
export function forChange<T>(index: number, step: () => T): T {
  try {
    return step();
  } catch (error) {
    if (!(error instanceof ProglogError)) throw error;
    throw new ProglogError(error.code, error.message, {
      details: { ...error.details, change: index },
      outcome: "not_done",
    });
  }
}

type UncheckedResource = Omit<AccessResourceInput, "kind" | "log"> & {
  readonly kind?: string;
  readonly log?: AccessResourceInput["log"];
};

/** Returns a resource with its defaults. Throws `invalid_argument` for an unknown kind. */
export function toResource(
  { kind, name = "", isPrefix = false, log }: UncheckedResource = {},
): AccessResource {
  return {
    kind: ACCESS_ENUMS.resource(kind, "resource kind"),
    name,
    isPrefix: isPrefix || kind === "cluster",
    ...log &&
      { log: { name: log.name ?? "", isPrefix: log.isPrefix ?? false } },
  };
}
