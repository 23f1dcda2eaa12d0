/**
 * Applies changes of access on the leader, one request at a time. Each command names the
 * revision against which it was checked, so it is never applied to another one.
 */
import { createHash } from "node:crypto";
import {
  decodeAccessResponse,
  encodeAccessCommand,
} from "../../../core/cluster/access/access_state.ts";
import { isRevocation } from "../../../core/cluster/access/changes.ts";
import type {
  AccessChange,
  AccessView,
} from "../../../core/cluster/access/types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  AccessChangeRequest,
  AccessChangeResult,
  AccessRecoveryRequest,
  SettingInfo,
} from "../../access_types.ts";
import { findUnconfirmedMembers } from "../admin/access_confirmations.ts";
import { logNameBarrier } from "../barriers.ts";
import { ANY_LOG, type Guard } from "../access/guard.ts";
import type { Node } from "../node.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call, Caller } from "../types.ts";
import {
  type ChangeContext,
  checkAuthority,
  checkCredentialIds,
  checkDenials,
  checkNames,
} from "./authority.ts";
import { checkConsent } from "./consent.ts";
import { toOutcome } from "./entries.ts";
import { type CheckedChange, listChangeNotes } from "./notes.ts";
import { listIssued, planChanges, toKey } from "./plan.ts";
import { listRecoveryChanges } from "./recovery.ts";
import { hashPasswords, resolveChanges } from "./resolve.ts";
import { executeCommand } from "../replica.ts";

/** Maximum number of changes that wait for their turn. */
const QUEUED_CHANGES_MAX = 200_000;
/** The number of changes that a request counts as in addition to its own. */
const REQUEST_WEIGHT = 50;
const REQUEST_ID_CHARS_MAX = 64;

/** The result of an attempt, and the change that it has checked. */
type Result = Omit<AccessChangeResult<SettingInfo>, "unconfirmed" | "notes"> & {
  readonly checked: CheckedChange;
};

/** A queued request. */
interface Task {
  /** Who authorizes the changes. A node may make any. */
  readonly authority: "caller" | "node";
  readonly weight: number;
  readonly dryRun: boolean | undefined;
  readonly getRequest: (view: AccessView) => AccessChangeRequest;
}

/** Throws unless a caller may change the kinds of entries that a request names. */
export function authorizeChange(
  guard: Guard,
  caller: Caller,
  { changes }: AccessChangeRequest,
): void {
  const quotaCount =
    changes.filter(({ entry }) => entry.kind === "quota").length;
  if (quotaCount > 0) guard.authorize(caller, ANY_LOG, "alter-configs");
  if (quotaCount === 0 || quotaCount < changes.length) {
    guard.authorize(caller, ANY_LOG, "alter");
  }
}

/** Checks and proposes the changes of access of one node, while it is the leader. */
export class AccessWriter {
  readonly #node: Node;
  #last: Promise<unknown> = Promise.resolve();
  #queuedWeight = 0;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Applies the changes that a caller requests. */
  async change(
    call: Call,
    request: AccessChangeRequest,
  ): Promise<AccessChangeResult<SettingInfo>> {
    const changes = await hashPasswords(request.changes);
    return await this.#run(call, {
      authority: "caller",
      weight: REQUEST_WEIGHT + changes.length,
      dryRun: request.dryRun,
      getRequest: () => ({ ...request, changes }),
    });
  }

  /** Makes a subject an administrator. The caller must have passed `authorizeRecovery`. */
  recover(
    call: Call,
    request: AccessRecoveryRequest,
  ): Promise<AccessChangeResult<SettingInfo>> {
    return this.#run(call, {
      authority: "node",
      weight: 0,
      dryRun: request.dryRun,
      getRequest: (view) => ({ changes: listRecoveryChanges(view, request) }),
    });
  }

  async #run(call: Call, task: Task): Promise<AccessChangeResult<SettingInfo>> {
    // A request that proposes nothing would otherwise succeed on a deposed leader.
    await logNameBarrier(this.#node.raftGroup, call.signal);
    if (this.#queuedWeight + task.weight > QUEUED_CHANGES_MAX) {
      throw notDone("overloaded", "too many changes are waiting");
    }
    this.#queuedWeight += task.weight;
    const running = this.#last.then(async () => {
      for (;;) {
        const result = await this.#attempt(call, task);
        if (result !== undefined) return result;
      }
    }).finally(() => this.#queuedWeight -= task.weight);
    this.#last = Promise.allSettled([running]);
    const { checked, ...result } = await running;
    // The notes are computed last, so that they delay no revocation.
    const [unconfirmed, notes] = await Promise.all([
      task.dryRun || result.revision === 0
        ? []
        : findUnconfirmedMembers(this.#node),
      listChangeNotes(this.#node.raftGroup, checked),
    ]);
    return { ...result, unconfirmed, notes };
  }

  /** Checks and applies a request. Returns undefined if the state has changed in between. */
  async #attempt(call: Call, task: Task): Promise<Result | undefined> {
    const { guard, replica } = this.#node.raftGroup;
    const context = this.#createContext(call);
    const { view, view: { revision } } = context;
    const request = task.getRequest(view);
    if (task.authority === "caller") authorizeChange(guard, call.peer, request);
    const resolved = await resolveChanges(request.changes, context);
    const requestId = toStoredId(request, resolved, context.subject);
    const appliedRevision = requestId && replica.access.findRequest(requestId);
    if (appliedRevision) {
      const results = resolved.map(({ entry }) =>
        toOutcome("unchanged", view.find(entry) ?? entry)
      );
      const issued = await listIssued({ view, results }, context);
      const checked = {
        context,
        changes: resolved,
        plan: { view, effects: [] },
      };
      return {
        results,
        issued,
        revision: appliedRevision,
        duplicate: true,
        checked,
      };
    }
    if ((request.expectRevision ?? revision) !== revision) {
      throw notDone(
        "conflict",
        `the revision is ${revision}, not ${request.expectRevision}`,
      );
    }
    const plan = planChanges({ requested: request.changes, resolved }, context);
    checkNames(plan, context);
    checkDenials(plan);
    checkCredentialIds(plan);
    if (task.authority === "caller") {
      await checkAuthority(plan, context);
      if (!request.force) checkConsent(plan, context);
    }
    const issued = await listIssued(plan, context);
    const result = {
      results: plan.results,
      issued,
      revision,
      duplicate: false,
      checked: { context, changes: resolved, plan },
    };
    if (plan.effects.length === 0 || task.dryRun) return result;
    const command = encodeAccessCommand({
      revision,
      requestId,
      changes: resolved,
    });
    try {
      const response = await executeCommand(replica, command);
      return { ...result, revision: decodeAccessResponse(response) };
    } catch (error) {
      if (
        isProglogError(error, "conflict") &&
        replica.access.revision !== revision
      ) return undefined;
      throw error;
    }
  }

  #createContext({ peer, isClosed }: Call): ChangeContext {
    const { guard: { rules }, replica, clock, timeSlicer, authenticator } =
      this.#node.raftGroup;
    // Anyone could otherwise store a credential that becomes valid when TLS is enabled.
    if (rules === undefined) {
      throw notDone(
        "invalid_argument",
        "the agent runs with --insecure, which has no access control",
      );
    }
    if (isClosed) {
      throw notDone("deadline_exceeded", "the caller has stopped waiting");
    }
    if (replica.isSkippingCommands) {
      throw notDone(
        "unavailable",
        "damaged entries on the leader may hide earlier changes",
      );
    }
    // The checks yield to the event loop, so they read a snapshot.
    const { view } = replica.access.preview([]);
    const fileTokens = Array.from(
      authenticator?.fileTokens?.list() ?? [],
      (token) => [token.hash, token] as const,
    );
    return {
      view,
      rules: rules.over(view),
      fileTokens: new Map(fileTokens),
      subject: peer.subject ?? "",
      credential: peer.credential,
      isOwner: createOwnerPredicate(replica),
      nowMs: Math.floor(clock.wallMs()),
      timeSlicer,
    };
  }
}

function createOwnerPredicate(
  { tables, transactions }: GroupReplica,
): ChangeContext["isOwner"] {
  let idOwners: ReadonlySet<string> | undefined;
  return (subject) => {
    idOwners ??= new Set(transactions.recent.map(({ owner }) => owner));
    // A queue belongs to the owner of its cursor.
    return idOwners.has(subject) ||
      [
        tables.count("cursors", 0),
        tables.count("groups", 0),
        transactions.compacted,
      ].some(({ holdings }) => holdings.get(subject) > 0);
  };
}

/** Returns the stored ID of a request, which also depends on its caller and its entries. */
function toStoredId(
  { requestId }: AccessChangeRequest,
  changes: readonly AccessChange[],
  subject: string,
): string | undefined {
  if (!requestId) return undefined;
  if (requestId.length > REQUEST_ID_CHARS_MAX) {
    throw notDone(
      "invalid_argument",
      `a request ID has at most ${REQUEST_ID_CHARS_MAX} characters`,
    );
  }
  const keys = changes.map((
    { operation, entry },
  ) => [operation, toKey(entry), isRevocation(entry)]);
  return createHash("sha256").update(JSON.stringify([subject, requestId, keys]))
    .digest("base64url").slice(0, 22);
}

function notDone(code: ProglogError["code"], reason: string): ProglogError {
  return new ProglogError(code, `Cannot change access: ${reason}`, {
    outcome: "not_done",
  });
}
