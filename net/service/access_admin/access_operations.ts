/** The operations that list, change and explain access. A follower forwards them to the leader. */
import type { AccessView } from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName } from "../../../core/names.ts";
import { createRequestId, toResource } from "../../access_fields.ts";
import type {
  AccessChangeRequest,
  AccessChangeResult,
  AccessExplainRequest,
  AccessExplainResponse,
  AccessInfo,
  AccessPage,
  AccessPageRequest,
  AccessRecoveryRequest,
  SettingInfo,
} from "../../access_types.ts";
import { Access } from "../../rpc/gen/proglog/v1/access_pb.ts";
import { leaderBarrier, logNameBarrier } from "../barriers.ts";
import {
  type AuditFields,
  type Dispatcher,
  type LeaderSpec,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import {
  ANY_LOG,
  checkCredential,
  type Guard,
  parseLogName,
  parseName,
} from "../access/guard.ts";
import { toTokenId } from "../access/credentials.ts";
import { fetchUses } from "../admin/credential_exchange.ts";
import type { Node } from "../node.ts";
import type { RaftGroup } from "../raft_group.ts";
import { explain } from "./explain.ts";
import { explainCopy } from "./explain_copy.ts";
import { explainPrefix } from "./explain_prefix.ts";
import { listHolders } from "./survey.ts";
import type { Call } from "../types.ts";
import { isAdministrator } from "./authority.ts";
import { formatEntry } from "./entries.ts";
import { listPage } from "./listing.ts";
import { listStateNotes } from "./notes.ts";
import { authorizeRecovery } from "./recovery.ts";
import { AccessWriter, authorizeChange } from "./writer.ts";

/** Maximum number of changes in one line of the audit log. */
const LINE_CHANGES_MAX = 50;
/** Maximum length of a change of a failed request in the audit log. */
const FAILED_CHANGE_CHARS_MAX = 200;

type ReadAction = "describe" | "describe-configs";

/** The operations on the access that the cluster stores. See access.proto. */
export interface AccessOperations {
  readonly list: UnaryOperation<AccessPageRequest, AccessPage>;
  readonly change: UnaryOperation<
    AccessChangeRequest,
    AccessChangeResult<SettingInfo>
  >;
  readonly explain: UnaryOperation<AccessExplainRequest, AccessExplainResponse>;
  readonly recover: UnaryOperation<
    AccessRecoveryRequest,
    AccessChangeResult<SettingInfo>
  >;
  /**
   * Returns a current snapshot of the state, including hashes, if the caller has an
   * action on the cluster. The default is "describe".
   */
  readonly view: (
    call: Call,
    action?: ReadAction | "alter",
  ) => Promise<AccessView>;
  /** Whether this node has applied a change of access. */
  readonly isUsed: boolean;
  /** Whether this node has access control. Without it, changes fail. */
  readonly isEnforced: boolean;
}

/** Returns the operations on access. */
export function accessOperations(dispatcher: Dispatcher): AccessOperations {
  const { node } = dispatcher;
  const { method } = Access;
  const writer = new AccessWriter(node);
  const change = onLeader<AccessChangeRequest, AccessChangeResult<SettingInfo>>(
    dispatcher,
    {
      method: method.change,
      authorize: (call, request) => {
        authorizeChange(node.guard, call.peer, request);
        return ANY_LOG;
      },
      // A caller that locks itself out still gets the response.
      isAppend: true,
      isAudited: unlessDryRun,
      toAuditLines,
      execute: async (_, call, request) => {
        const result = await writer.change(call, request);
        recordExpiries(node, request);
        return result;
      },
    },
  );
  const view = dispatcher.withoutMethod(
    {},
    async (call, action: ReadAction | "alter") => {
      node.guard.authorize(call.peer, ANY_LOG, action);
      await logNameBarrier(node.raftGroup, call.signal);
      node.guard.authorize(call.peer, ANY_LOG, action);
      return node.raftGroup.replica.access.preview([]).view;
    },
  );
  return {
    list: onLeader<AccessPageRequest, AccessPage>(dispatcher, {
      method: method.list,
      authorize: (call, request) => authorizeRead(node.guard, call, request),
      execute: async (raftGroup, { peer }, request) => ({
        ...await addKnownUses(
          node,
          request,
          listPage(raftGroup.replica.access, request),
        ),
        notes: request.includeNotes
          ? await listStateNotes(raftGroup, peer.subject ?? "")
          : [],
      }),
    }),
    // The ID lets this node repeat a request that it has forwarded.
    change: (call, request) =>
      change(call, {
        ...request,
        requestId: request.requestId || createRequestId(node.raftGroup.random),
      }),
    explain: onLeader<AccessExplainRequest, AccessExplainResponse>(dispatcher, {
      method: method.explain,
      authorize: (call, { subject, listHolders }) =>
        authorizeRead(node.guard, call, {
          subject: listHolders ? undefined : subject || call.peer.subject,
        }),
      execute: explainQuery,
    }),
    recover: dispatcher.unary<
      AccessRecoveryRequest,
      AccessChangeResult<SettingInfo>
    >({
      method: method.recover,
      isUnlimited: true,
      isAudited: unlessDryRun,
      toAuditLines: ({ subject }, result) =>
        toAuditLines({
          changes: [{ operation: "put", entry: { kind: "user", subject } }],
        }, result),
    }, async (call, request) => {
      authorizeRecovery(call.peer);
      await leaderBarrier(node.raftGroup, call);
      return await writer.recover(call, request);
    }),
    view: (call, action = "describe") => view(call, action),
    get isUsed(): boolean {
      return node.raftGroup.replica.access.revision > 0;
    },
    get isEnforced(): boolean {
      return node.guard.rules !== undefined;
    },
  };
}

/** Returns a repeatable operation. Administrators are exempt from quotas, so that they can lift them. */
function onLeader<Request, Response>(
  dispatcher: Dispatcher,
  spec: LeaderSpec<Request, Response>,
): UnaryOperation<Request, Response> {
  const repeatable = { ...spec, isRepeatable: "yes" } as const;
  const unlimited = dispatcher.onLeader({ ...repeatable, isUnlimited: true });
  const limited = dispatcher.onLeader(repeatable);
  return (call, request) => {
    const { rules } = dispatcher.node.guard;
    const { subject } = call.peer;
    const isExempt = rules && subject && isAdministrator(rules, subject);
    return (isExempt ? unlimited : limited)(call, request);
  };
}

/** Throws unless a caller asks about itself, or may read the selected kinds of entries. */
function authorizeRead(
  guard: Guard,
  { peer }: Call,
  { subject, kinds = [], includeNotes }: AccessPageRequest,
): string {
  if (includeNotes) guard.authorize(peer, ANY_LOG, "describe");
  if (subject && normalizeName(subject) === peer.subject) checkCredential(peer);
  else {
    const isQuotas = kinds.length === 1 && kinds[0] === "quota";
    guard.authorize(peer, ANY_LOG, isQuotas ? "describe-configs" : "describe");
  }
  return ANY_LOG;
}

async function explainQuery(
  raftGroup: RaftGroup,
  { peer }: Call,
  query: AccessExplainRequest,
): Promise<AccessExplainResponse> {
  const subject = query.subject
    ? normalizeName(parseName(query.subject, { kind: "user" }))
    : peer.subject ?? "";
  if (query.copiedFrom) {
    return { subject, ...explainCopy(raftGroup.guard, peer, query) };
  }
  const selector = toResource(query.resource);
  const { kind, name, isPrefix, log } = selector;
  const needsLog = kind === "cursor" || kind === "queue";
  const hasPrefix = kind !== "cluster" && (isPrefix || log?.isPrefix);
  if (hasPrefix && !query.listHolders && needsLog === (log !== undefined)) {
    const question = { subject, resource: selector, action: query.action };
    return { subject, ...explainPrefix(raftGroup.guard.rules, question) };
  }
  if (
    kind !== "cluster" &&
    (name === "" || isPrefix || log?.isPrefix ||
      needsLog !== (log !== undefined))
  ) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot explain access: name one ${kind}${
        needsLog ? " and its log" : ""
      }, without a prefix`,
    );
  }
  const resource = {
    kind,
    name: kind === "log" ? parseLogName(name) : name,
    log: log && parseLogName(log.name),
  };
  if (query.listHolders) {
    return {
      subject: "",
      isAllowed: false,
      reason: "",
      ...await listHolders(raftGroup, resource),
    };
  }
  const { isAllowed, reason, grant } = explain(raftGroup, {
    subject,
    resource,
    action: query.action,
  });
  return { subject, isAllowed, reason, grant };
}

/** Returns every change that a request has made, or the first ones that it has attempted. */
function toAuditLines(
  { changes, force }: AccessChangeRequest,
  result: AccessChangeResult<SettingInfo> | undefined,
): AuditFields[] {
  if (result === undefined) {
    const attempted = changes.slice(0, 10).map(({ operation, entry }) =>
      `${operation} ${formatEntry(entry)}`.slice(0, FAILED_CHANGE_CHARS_MAX)
    );
    return [{ changes: attempted, count: changes.length }];
  }
  const { revision, duplicate } = result;
  // The leader that applied a repeated request may have stopped before it wrote its line.
  const made = result.results.flatMap(({ outcome, entry }, index) => {
    if (duplicate) return `${changes[index]!.operation} ${formatEntry(entry)}`;
    return outcome === "unchanged" ? [] : `${outcome} ${formatEntry(entry)}`;
  });
  return Array.from(
    { length: Math.ceil(made.length / LINE_CHANGES_MAX) || 1 },
    (_, line) => ({
      changes: made.slice(
        line * LINE_CHANGES_MAX,
        (line + 1) * LINE_CHANGES_MAX,
      ),
      revision,
      ...force && { force },
      ...duplicate && { duplicate },
    }),
  );
}

/**
 * Records the expiries of the certificates that a successful request has
 * registered. The state holds only the keys of certificates, so nodes learn an
 * expiry from the registration and from connections, and keep it in memory.
 */
function recordExpiries(
  { raftGroup: { authenticator, clock } }: Node,
  { changes, dryRun }: AccessChangeRequest,
): void {
  if (dryRun) return;
  const nowMs = clock.wallMs();
  for (const { operation, entry } of changes) {
    if (operation === "remove" || entry.kind !== "certificate") continue;
    if (entry.untilMs === undefined) continue;
    authenticator?.usage.record({
      kind: entry.kind,
      id: entry.keyId.toLowerCase(),
      subject: normalizeName(entry.subject),
      fromMs: nowMs,
      untilMs: entry.untilMs,
      firstUsedMs: 0,
      lastUsedMs: 0,
    }, nowMs);
  }
}

/**
 * Adds to a page what nodes keep in memory: the expiries of certificates, and the last
 * uses of tokens. It asks the other members about the first users with tokens, and about
 * the certificates of a single subject.
 */
export async function addKnownUses(
  node: Node,
  { subject }: AccessPageRequest,
  page: AccessPage,
): Promise<AccessPage> {
  const usage = node.raftGroup.authenticator?.usage;
  const addUse = (entry: AccessInfo): AccessInfo => {
    if (entry.kind !== "certificate" && entry.kind !== "token") return entry;
    const uses = usage?.listOf(entry.subject) ?? [];
    if (entry.kind === "token") {
      const times = uses.filter(({ kind, id }) =>
        kind !== "certificate" && toTokenId(id) === entry.id
      )
        .map(({ lastUsedMs }) => lastUsedMs);
      const lastUsedMs = Math.floor(Math.max(0, ...times));
      return lastUsedMs === 0 ? entry : { ...entry, lastUsedMs };
    }
    const expiries = uses.filter(({ id }) => id === entry.keyId).map((
      { untilMs },
    ) => untilMs);
    return expiries.length === 0
      ? entry
      : { ...entry, untilMs: Math.max(...expiries) };
  };
  const subjects = new Set(
    page.entries.flatMap((entry) =>
      entry.kind === "token" ? [entry.subject] : []
    ),
  );
  const lacksExpiry = page.entries.map(addUse).some((entry) =>
    entry.kind === "certificate" && !entry.isRevoked &&
    entry.untilMs === undefined
  );
  if (subject && lacksExpiry) subjects.add(normalizeName(subject));
  if (subjects.size > 0) await fetchUses(node, [...subjects]);
  return { ...page, entries: page.entries.map(addUse) };
}
