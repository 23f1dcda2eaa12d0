/** Converts between the messages of access.proto and the types of access_types.ts. */
import { ProglogError } from "../../core/errors.ts";
import { ACCESS_ENUMS, forChange, toResource } from "../access_fields.ts";
import type {
  AccessChangeRequest,
  AccessChangeResult,
  AccessExplainRequest,
  AccessExplainResponse,
  AccessInfo,
  AccessInput,
  AccessOutcome,
  AccessPage,
  AccessPageRequest,
  AccessRecoveryRequest,
  GrantInfo,
  SettingInfo,
} from "../access_types.ts";
import { type Codec, plainCodec, type TypedMethod } from "./codec.ts";
import * as api from "./gen/proglog/v1/access_pb.ts";
import type { DescMessage, MessageShape } from "./protobuf.ts";
import type { Fields, Plain } from "./types.ts";

/** The conversions of the request and the response of a method. */
export interface AccessMethod<
  I extends DescMessage,
  O extends DescMessage,
  Request,
  Response,
> {
  readonly method: TypedMethod<I, O> & { readonly methodKind: "unary" };
  readonly toRequest: (request: Request) => Fields<MessageShape<I>>;
  readonly fromRequest: (message: Plain<MessageShape<I>>) => Request;
  readonly toResponse: (response: Response) => Fields<MessageShape<O>>;
  readonly fromResponse: (message: Plain<MessageShape<O>>) => Response;
}

/** The conversions of Access.List. */
export const LIST_ACCESS: AccessMethod<
  typeof api.ListAccessRequestSchema,
  typeof api.ListAccessResponseSchema,
  AccessPageRequest,
  AccessPage
> = {
  method: api.Access.method.list,
  toRequest: (request) => request,
  fromRequest: (message) => ({
    ...message,
    kinds: message.kinds.map((kind) => ACCESS_ENUMS.listedKind(kind, "kind")),
  }),
  toResponse: (page) => ({ ...page, entries: page.entries.map(toMessage) }),
  fromResponse: ({ entries, nextPage, revision, isGrantsOnly, notes }) => ({
    entries: entries.map(toInfo),
    nextPage,
    revision,
    isGrantsOnly,
    notes,
  }),
};

/** The conversions of Access.Change. */
export const CHANGE_ACCESS: AccessMethod<
  typeof api.ChangeAccessRequestSchema,
  typeof api.ChangeAccessResponseSchema,
  AccessChangeRequest,
  AccessChangeResult<SettingInfo>
> = {
  method: api.Access.method.change,
  toRequest: (request) => ({
    ...request,
    changes: request.changes.map(({ operation, entry }) => ({
      operation,
      entry: toMessage(entry),
    })),
  }),
  fromRequest: (message) => ({
    ...message,
    changes: message.changes.map(({ operation, entry }, index) =>
      forChange(
        index,
        () => ({
          operation: ACCESS_ENUMS.operation(operation, "operation"),
          entry: toInput(entry),
        }),
      )
    ),
  }),
  toResponse: (result) => ({
    ...result,
    results: result.results.map(({ outcome, entry }) => ({
      outcome,
      entry: toMessage(entry),
    })),
    issued: result.issued.map(toMessage),
  }),
  fromResponse: (
    { results, revision, unconfirmed, issued, duplicate, notes },
  ) => ({
    results: results.map(({ outcome, entry }) => ({
      outcome: outcome as AccessOutcome["outcome"],
      entry: toInfoOrSetting(entry!),
    })),
    revision,
    unconfirmed,
    issued: issued.map(toInfo),
    duplicate,
    notes,
  }),
};

/** The conversions of Access.Explain. */
export const EXPLAIN_ACCESS: AccessMethod<
  typeof api.ExplainAccessRequestSchema,
  typeof api.ExplainAccessResponseSchema,
  AccessExplainRequest,
  AccessExplainResponse
> = {
  method: api.Access.method.explain,
  toRequest: (query) => query,
  fromRequest: ({ subject, resource, action, listHolders, copiedFrom }) => ({
    subject,
    resource: toResource(resource),
    action: listHolders ? "all" : ACCESS_ENUMS.action(action, "action"),
    listHolders,
    copiedFrom,
  }),
  toResponse: (explanation) => explanation,
  fromResponse: (
    { subject, isAllowed, reason, grant, holders, isTruncated },
  ) => ({
    subject,
    isAllowed,
    reason,
    grant: grant && toGrant(grant),
    holders: holders.map(({ subject, actions, isAllowed, reason }) => ({
      subject,
      actions: actions.map((action) => ACCESS_ENUMS.action(action, "action")),
      isAllowed,
      reason,
    })),
    isTruncated,
  }),
};

/** The conversions of Access.Recover. */
export const RECOVER_ACCESS: AccessMethod<
  typeof api.RecoverAccessRequestSchema,
  typeof api.ChangeAccessResponseSchema,
  AccessRecoveryRequest,
  AccessChangeResult<SettingInfo>
> = {
  ...CHANGE_ACCESS,
  method: api.Access.method.recover,
  toRequest: (request) => ({
    ...request,
    credential: toMessage(request.credential),
  }),
  fromRequest: (message) => ({
    ...message,
    credential: toInput(message.credential),
  }),
};

/** Returns the codec of a method. */
export function accessCodec<
  I extends DescMessage,
  O extends DescMessage,
  Request,
  Response,
>(
  { method, toRequest, fromRequest, toResponse, fromResponse }: AccessMethod<
    I,
    O,
    Request,
    Response
  >,
): Codec<Request, Response> {
  const codec = plainCodec(method);
  return {
    decodeRequest: (bytes) => fromRequest(codec.decodeRequest(bytes)),
    encodeRequest: (request) =>
      codec.encodeRequest(toRequest(request) as Plain<MessageShape<I>>),
    decodeResponse: (bytes) =>
      fromResponse(codec.decodeResponse(bytes) as Plain<MessageShape<O>>),
    encodeResponse: (response) => codec.encodeResponse(toResponse(response)),
  };
}

function toMessage(entry: AccessInput<SettingInfo>): Fields<api.AccessEntry> {
  if (entry.kind !== "quota") return entry;
  const { resource, ...fields } = entry;
  return { ...fields, limit: resource };
}

function toInput(
  message: Plain<api.AccessEntry> | undefined,
): AccessInput<SettingInfo> {
  if (message === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Invalid change: it has no entry",
    );
  }
  const info = toInfoOrSetting(message);
  const { hash, secret, salt, storedKey, serverKey, untilMs, max } = message;
  switch (info.kind) {
    case "token": {
      const { untilMs: _, ...fields } = info;
      return { ...untilMs === undefined ? fields : info, hash, secret };
    }
    case "password":
      return { ...info, secret, salt, storedKey, serverKey };
    case "quota": {
      const { max: _, ...fields } = info;
      return max === undefined ? fields : info;
    }
    default:
      return info;
  }
}

function toInfoOrSetting(
  message: Plain<api.AccessEntry>,
): AccessInfo | SettingInfo {
  return ACCESS_ENUMS.kind(message.kind, "kind") === "setting"
    ? { kind: "setting", name: ACCESS_ENUMS.setting(message.name, "setting") }
    : toInfo(message);
}

function toInfo(message: Plain<api.AccessEntry>): AccessInfo {
  const { subject, createdBy, createdMs, isRecreated, isRevoked } = message;
  const kind = ACCESS_ENUMS.listedKind(message.kind, "kind");
  switch (kind) {
    case "user": {
      const state = ACCESS_ENUMS.state(message.state || "enabled", "state");
      return { kind, subject, state, isRecreated, createdBy, createdMs };
    }
    case "token": {
      const { id, untilMs = 0, lastUsedMs } = message;
      const use = lastUsedMs !== undefined && { lastUsedMs };
      return { kind, id, subject, untilMs, isRevoked, createdBy, ...use };
    }
    case "password": {
      const mechanism = ACCESS_ENUMS.mechanism(message.mechanism, "mechanism");
      const { iterations } = message;
      return { kind, subject, mechanism, iterations, createdBy };
    }
    case "certificate": {
      const { keyId, untilMs } = message;
      const expiry = untilMs !== undefined && { untilMs };
      return { kind, subject, keyId, isRevoked, ...expiry };
    }
    case "role":
      return { kind, name: message.name };
    case "membership":
      return { kind, subject, role: message.role };
    case "grant":
      return toGrant(message);
    case "quota":
      return { kind, subject, resource: message.limit, max: message.max ?? 0 };
  }
}

function toGrant(
  { principal, resource, action, effect }: Plain<api.AccessEntry>,
): GrantInfo {
  return {
    kind: "grant",
    principal: {
      kind: ACCESS_ENUMS.principal(principal?.kind, "principal kind"),
      name: principal?.name ?? "",
    },
    resource: toResource(resource),
    action: ACCESS_ENUMS.action(action, "action"),
    effect: ACCESS_ENUMS.effect(effect || "allow", "effect"),
  };
}
