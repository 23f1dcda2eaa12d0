/** Manages the users, credentials, roles, grants and quotas that a cluster stores. */
import type { Random } from "../../core/env.ts";
import {
  bytes,
  type Check,
  type CheckedOptions,
  flag,
  limit,
  listOf,
  nonEmptyText,
  omittable,
  type OptionChecks,
  readOptions,
  text,
  uint32,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { ACCESS_ENUMS, createRequestId } from "../access_fields.ts";
import { createToken, hashToken } from "../auth/tokens.ts";
import { derivePassword, SCRAM_MECHANISMS } from "../passwords.ts";
import {
  type AccessMethod,
  CHANGE_ACCESS,
  EXPLAIN_ACCESS,
  LIST_ACCESS,
  RECOVER_ACCESS,
} from "../rpc/access_messages.ts";
import type {
  AccessChange,
  AccessChangeResult,
  AccessExplanation,
  AccessFilter,
  AccessHolders,
  AccessInfo,
  AccessInput,
  AccessPage,
  AccessPageRequest,
  AccessQuery,
  AccessResourceInput,
  AccessRule,
  SettingInfo,
  TokenInfo,
} from "../access_types.ts";
import {
  type DescMessage,
  encode,
  fromBinary,
  type MessageInitShape,
  toPlain,
} from "../rpc/protobuf.ts";
import { checkMode, isDryRun, type Mode } from "./plan.ts";
import type { LeaderCall } from "./unary.ts";
import { checkArgumentCount } from "./arguments.ts";

/** The options of every change of access. */
export interface AccessChangeOptions {
  /** Whether to apply or only preview the change. Defaults to "do". */
  readonly mode?: Mode | undefined;
  /**
   * Allows a change that locks the caller out, that gives a token or password to a name
   * in policy.csv, or that lets a new user inherit what a deleted one owned.
   */
  readonly force?: boolean | undefined;
  /** The revision that the state must have. Otherwise the call fails with `conflict`. */
  readonly expectRevision?: number | undefined;
}

/** The argument of {@link Access.createToken}. */
export interface NewToken {
  /** The name of the user. */
  readonly subject: string;
  /** The expiry time, in milliseconds since the epoch. Defaults to 30 days from now. */
  readonly untilMs?: number | undefined;
}

/** The argument of {@link Access.createUser}. */
export interface NewUser {
  /** The name of the user. */
  readonly subject: string;
  /** The user's grants. */
  readonly grants?: readonly AccessRule[] | undefined;
  /** The existing roles that the user joins. */
  readonly roles?: readonly string[] | undefined;
  /** Creates a token. Pass `{}` for the default expiry. */
  readonly token?: Omit<NewToken, "subject"> | undefined;
  /** A password for both SCRAM mechanisms. */
  readonly password?: string | undefined;
}

/** The result of {@link Access.createUser}. */
export interface CreatedUser extends AccessChangeResult {
  /** The token, if one was requested. It cannot be retrieved later. */
  readonly token: string | undefined;
}

/** The result of {@link Access.createToken}. */
export interface CreatedToken extends AccessChangeResult {
  /** The token. It cannot be retrieved later. */
  readonly token: string;
  /** The ID by which the token is revoked. */
  readonly id: string;
}

/**
 * Manages the access that the cluster stores. Available as `ProglogClient.access`.
 * Each call is atomic, and is applied once even if the client retries it.
 */
export class Access {
  readonly #callLeader: LeaderCall;
  readonly #random: Random;

  /**
   * Use `ProglogClient.access` instead.
   * @internal
   */
  constructor(callLeader: LeaderCall, random: Random) {
    this.#callLeader = callLeader;
    this.#random = random;
  }

  /** Yields the selected entries. They contain no secrets. */
  async *list(filter?: AccessFilter): AsyncGenerator<AccessInfo> {
    checkArgumentCount("access.list()", arguments, ["filter"]);
    const checked = objectOf(FILTER_CHECKS)(filter, "filter");
    for (let page = "";;) {
      const response = await this.listPage({ ...checked, page });
      yield* response.entries;
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /** Returns one page of entries, and the revision of the state. */
  async listPage(request?: AccessPageRequest): Promise<AccessPage> {
    checkArgumentCount("access.listPage()", arguments, ["request"]);
    return await this.#call(LIST_ACCESS, checkPage(request, "request"));
  }

  /** Reports whether a subject may perform an action, and by which rule. */
  async explain(query: AccessQuery): Promise<AccessExplanation> {
    checkArgumentCount("access.explain()", arguments, ["query"]);
    const { subject, isAllowed, reason, grant } = await this.#call(
      EXPLAIN_ACCESS,
      checkQuery(query, "query") as AccessQuery,
    );
    return { subject, isAllowed, reason, grant };
  }

  /** Lists everyone who has access to one resource, through grants, files or ownership. */
  async listHolders(resource: AccessResourceInput): Promise<AccessHolders> {
    checkArgumentCount("access.listHolders()", arguments, ["resource"]);
    const { holders = [], isTruncated = false } = await this.#call(
      EXPLAIN_ACCESS,
      {
        resource: ACTION_CHECKS.resource(
          resource,
          "resource",
        ) as AccessResourceInput,
        action: "all",
        listHolders: true,
      },
    );
    return { holders, isTruncated };
  }

  /**
   * Applies up to 1,000 changes in order, all or nothing.
   *
   * @throws {ProglogError} With the position of the change in `details.change`, if one
   * change is at fault.
   */
  change(
    changes: readonly AccessChange[],
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult>;
  /** Applies changes that may include settings. */
  change(
    changes: readonly AccessChange<SettingInfo>[],
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>>;
  async change(
    changes: readonly AccessChange<SettingInfo>[],
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>> {
    checkArgumentCount("access.change()", arguments, ["changes", "options"]);
    const { mode, ...conditions } = checkOptions(options, "options");
    return await this.#call(CHANGE_ACCESS, {
      ...conditions,
      changes: checkChanges(changes, "changes"),
      dryRun: isDryRun(mode),
      requestId: createRequestId(this.#random),
    });
  }

  /** Creates or replaces one entry, such as a grant, role, membership, quota or certificate. */
  put(
    entry: AccessInput,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult>;
  /** Turns a setting on. */
  put(
    entry: SettingInfo,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>>;
  async put(
    entry: AccessInput<SettingInfo>,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>> {
    checkArgumentCount("access.put()", arguments, ["entry", "options"]);
    return await this.change([{ operation: "put", entry }], options);
  }

  /** Removes one entry with all that belongs to it, or revokes a token or certificate. */
  remove(
    entry: AccessInput,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult>;
  /** Turns a setting off. */
  remove(
    entry: SettingInfo,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>>;
  async remove(
    entry: AccessInput<SettingInfo>,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult<SettingInfo>> {
    checkArgumentCount("access.remove()", arguments, ["entry", "options"]);
    return await this.change([{ operation: "remove", entry }], options);
  }

  /**
   * Creates a user with its grants, roles and credentials.
   *
   * @throws {ProglogError} `already_exists` if the user exists.
   */
  async createUser(
    user: NewUser,
    options?: AccessChangeOptions,
  ): Promise<CreatedUser> {
    checkArgumentCount("access.createUser()", arguments, ["user", "options"]);
    const { subject, grants = [], roles = [], token: expiry, password } =
      checkUser(user, "user") as NewUser;
    const principal = { kind: "user", name: subject } as const;
    const token = expiry && createToken();
    const entries: AccessInput[] = [
      ...grants.map((rule) => ({ kind: "grant", principal, ...rule } as const)),
      ...roles.map((role) => ({ kind: "membership", subject, role } as const)),
      ...token === undefined ? [] : [tokenEntry(token, { ...expiry, subject })],
      ...password === undefined
        ? []
        : await passwordEntries({ subject, password }),
    ];
    const result = await this.change([
      { operation: "create", entry: { kind: "user", subject } },
      ...entries.map(toPut),
    ], options);
    return { ...result, token };
  }

  /** Rejects every credential of a subject, even one that only files or certificates name. */
  async disableUser(
    subject: string,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult> {
    checkArgumentCount("access.disableUser()", arguments, [
      "subject",
      "options",
    ]);
    return await this.put(
      { kind: "user", subject, state: "disabled" },
      options,
    );
  }

  /**
   * Enables a disabled user.
   *
   * @throws {ProglogError} `not_found` if the user does not exist.
   */
  async enableUser(
    subject: string,
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult> {
    checkArgumentCount("access.enableUser()", arguments, [
      "subject",
      "options",
    ]);
    const entry = { kind: "user", subject, state: "enabled" } as const;
    return await this.change([{ operation: "update", entry }], options);
  }

  /** Creates a token for a user. Only its hash is sent. */
  async createToken(
    request: NewToken,
    options?: AccessChangeOptions,
  ): Promise<CreatedToken> {
    checkArgumentCount("access.createToken()", arguments, [
      "request",
      "options",
    ]);
    const token = createToken();
    const result = await this.put(
      tokenEntry(token, checkToken(request, "request")),
      options,
    );
    return { ...result, token, id: (result.results[0]!.entry as TokenInfo).id };
  }

  /** Sets a user's password for both SCRAM mechanisms. Only derived keys are sent. */
  async setPassword(
    request: { readonly subject: string; readonly password: string },
    options?: AccessChangeOptions,
  ): Promise<AccessChangeResult> {
    checkArgumentCount("access.setPassword()", arguments, [
      "request",
      "options",
    ]);
    const entries = await passwordEntries(checkPassword(request, "request"));
    return await this.change(entries.map(toPut), options);
  }

  /**
   * Makes a subject an administrator with a new token or certificate, and removes what
   * denies it. The client must use a node's certificate, and be able to reach the leader.
   */
  async recover(
    request: {
      readonly subject: string;
      readonly credential: AccessInput;
      readonly mode?: Mode;
    },
  ): Promise<AccessChangeResult> {
    checkArgumentCount("access.recover()", arguments, ["request"]);
    const { mode, ...fields } = checkRecovery(request, "request");
    // A recovery changes no setting.
    return await this.#call(RECOVER_ACCESS, {
      ...fields,
      dryRun: isDryRun(mode),
    }) as AccessChangeResult;
  }

  async #call<I extends DescMessage, O extends DescMessage, Request, Response>(
    { method, toRequest, fromResponse }: AccessMethod<I, O, Request, Response>,
    request: Request,
  ): Promise<Response> {
    const message = fromBinary(
      method.input,
      encode(method.input, toRequest(request)),
    );
    const response = await this.#callLeader<I, O>(
      method,
      message as MessageInitShape<I>,
    );
    return fromResponse(toPlain(method.output, response));
  }
}

function toPut(entry: AccessInput): AccessChange {
  return { operation: "put", entry };
}

function tokenEntry(
  token: string,
  { subject, untilMs }: NewToken,
): AccessInput {
  return {
    kind: "token",
    subject,
    hash: hashToken(token),
    ...untilMs !== undefined && { untilMs },
  };
}

function passwordEntries(
  { subject, password }: {
    readonly subject: string;
    readonly password: string;
  },
): Promise<AccessInput[]> {
  return Promise.all(
    SCRAM_MECHANISMS.map(async (mechanism) => ({
      kind: "password" as const,
      subject,
      ...await derivePassword(password, { mechanism }),
    })),
  );
}

/** Returns a check for an object. It rejects unknown fields, which could widen access if ignored. */
function objectOf<C extends OptionChecks>(checks: C): Check<CheckedOptions<C>> {
  return (value, name) =>
    readOptions(value, checks, {
      call: "client.access",
      name,
      prefix: `${name}.`,
    });
}

function checkEntry(value: unknown, name: string): AccessInput<SettingInfo> {
  const kind = ACCESS_ENUMS.kind(
    (value as AccessInput<SettingInfo> | undefined)?.kind,
    `${name}.kind`,
  );
  return objectOf({ kind: text, ...ENTRY_CHECKS[kind] })(
    value,
    name,
  ) as AccessInput<SettingInfo>;
}

const anyText = omittable(text);
const anyName = omittable(nonEmptyText);
const anyFlag = omittable(flag);
const anyNumber = omittable(wholeNumber);
const anyBytes = omittable(bytes);
const PATTERN_CHECKS = { name: anyText, isPrefix: anyFlag };
const ACTION_CHECKS = {
  resource: objectOf({
    kind: ACCESS_ENUMS.resource,
    ...PATTERN_CHECKS,
    log: omittable(objectOf(PATTERN_CHECKS)),
  }),
  action: ACCESS_ENUMS.action,
};
const RULE_CHECKS = {
  ...ACTION_CHECKS,
  effect: omittable(ACCESS_ENUMS.effect),
};
const FILTER_CHECKS = {
  kinds: omittable(listOf(ACCESS_ENUMS.listedKind)),
  subject: anyName,
  role: anyName,
};
const ENTRY_CHECKS: Record<AccessInput<SettingInfo>["kind"], OptionChecks> = {
  user: {
    subject: nonEmptyText,
    state: omittable(ACCESS_ENUMS.state),
    isRecreated: anyFlag,
    createdBy: anyText,
    createdMs: anyNumber,
  },
  token: {
    id: anyText,
    hash: anyText,
    secret: anyText,
    subject: anyText,
    untilMs: anyNumber,
    lastUsedMs: anyNumber,
    isRevoked: anyFlag,
    createdBy: anyText,
  },
  password: {
    subject: nonEmptyText,
    mechanism: ACCESS_ENUMS.mechanism,
    secret: anyText,
    iterations: omittable(uint32),
    salt: anyBytes,
    storedKey: anyBytes,
    serverKey: anyBytes,
    createdBy: anyText,
  },
  certificate: {
    subject: nonEmptyText,
    keyId: text,
    isRevoked: anyFlag,
    untilMs: anyNumber,
  },
  role: { name: nonEmptyText },
  setting: { name: ACCESS_ENUMS.setting },
  membership: { subject: nonEmptyText, role: nonEmptyText },
  grant: {
    principal: objectOf({ kind: ACCESS_ENUMS.principal, name: anyText }),
    ...RULE_CHECKS,
  },
  quota: { subject: nonEmptyText, resource: text, max: omittable(limit) },
};
const checkPage = objectOf({
  ...FILTER_CHECKS,
  page: anyText,
  limit: omittable(uint32),
  includeNotes: anyFlag,
});
const checkQuery = objectOf({
  subject: anyName,
  copiedFrom: anyName,
  ...ACTION_CHECKS,
});
const checkChanges = listOf(
  objectOf({ operation: ACCESS_ENUMS.operation, entry: checkEntry }),
);
const checkOptions = objectOf({
  mode: omittable(checkMode),
  force: anyFlag,
  expectRevision: anyNumber,
});
const checkToken = objectOf({ subject: nonEmptyText, untilMs: anyNumber });
const checkPassword = objectOf({
  subject: nonEmptyText,
  password: nonEmptyText,
});
const checkRecovery = objectOf({
  subject: nonEmptyText,
  credential: checkEntry,
  mode: checkMode,
});
const checkUser = objectOf({
  subject: nonEmptyText,
  grants: omittable(listOf(objectOf(RULE_CHECKS))),
  roles: omittable(listOf(nonEmptyText)),
  token: omittable(objectOf({ untilMs: anyNumber })),
  password: anyName,
});
