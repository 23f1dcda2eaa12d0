/**
 * The operations by which consumers join and leave a consumer group. They run only
 * on the leader and are not forwarded: clients find the coordinator themselves.
 */
import { ProglogError } from "../../../../core/errors.ts";
import {
  type HeartbeatResponse,
  JOIN_EPOCH,
} from "../../../../core/kafka/consumer/types.ts";
import type {
  GroupError,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  MemberIdentity,
  SyncRequest,
  SyncResponse,
} from "../../../../core/kafka/types.ts";
import type { Dispatcher, UnaryOperation } from "../../requests/dispatcher.ts";
import type { Call } from "../../types.ts";
import { checkStateComplete } from "../../replica.ts";
import { identifyClient } from "./group_access.ts";
import { authorizeGroup, identifyGroup } from "./group_store.ts";
import { findGroupClaims } from "../../limits/table_claims.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { mayConsume } from "./pattern_matches.ts";
import { shareHeartbeat } from "./share_group.ts";
import { type ClientHeartbeat, resolveSubscription } from "./subscriptions.ts";

/** An operation on one group. */
type GroupOperation<Request, Response> = UnaryOperation<
  Request & { readonly groupId: string },
  Response
>;

/**
 * The operations of the group protocol. They return the protocol's errors, and
 * throw `not_leader`, `unavailable` if the replicated state is incomplete,
 * `invalid_argument` for an invalid group ID, and the errors of
 * authorization, rate limits and quotas.
 */
export interface MembershipOperations {
  /** Resolves when the next generation has been formed. */
  readonly join: GroupOperation<Omit<JoinRequest, "clientHost">, JoinResponse>;
  /** Resolves when the assignments of the generation have been stored. */
  readonly sync: GroupOperation<SyncRequest, SyncResponse>;
  readonly heartbeat: GroupOperation<MemberClaim, GroupError | undefined>;
  /** Returns the error of each member. */
  readonly leave: GroupOperation<
    { readonly members: readonly MemberIdentity[] },
    (GroupError | undefined)[]
  >;
  /** Serves a member of the consumer protocol. Resolves when what it grants has been stored. */
  readonly consumerHeartbeat: UnaryOperation<
    ClientHeartbeat,
    HeartbeatResponse
  >;
  /** Serves a member of a share group. */
  readonly shareHeartbeat: UnaryOperation<ClientHeartbeat, HeartbeatResponse>;
}

/** Returns the operations of the group protocol. */
export function membershipOperations(
  dispatcher: Dispatcher,
): MembershipOperations {
  return {
    join: onCoordinator(dispatcher, (raftGroup, call, request) => {
      const { coordinator } = raftGroup;
      checkGroupLimit(raftGroup, call, request.groupId);
      const joining = {
        ...request,
        ...identifyClient(call),
        mayConsume: (topic: string) => mayConsume(raftGroup, call.peer, topic),
      };
      return whileOpen(call, coordinator.join(request.groupId, joining));
    }),
    sync: onCoordinator(
      dispatcher,
      ({ coordinator }, call, request) =>
        whileOpen(call, coordinator.sync(request.groupId, request)),
    ),
    heartbeat: onCoordinator(
      dispatcher,
      ({ coordinator }, _call, claim) =>
        coordinator.heartbeat(claim.groupId, claim),
    ),
    leave: onCoordinator(
      dispatcher,
      ({ coordinator }, _call, { groupId, members }) =>
        coordinator.leave(groupId, members),
    ),
    consumerHeartbeat: onCoordinator(dispatcher, consumerHeartbeat),
    shareHeartbeat: onCoordinator(dispatcher, shareHeartbeat),
  };
}

async function consumerHeartbeat(
  raftGroup: RaftGroup,
  call: Call,
  request: ClientHeartbeat,
): Promise<HeartbeatResponse> {
  const { groupId } = request;
  const isJoin = request.memberEpoch === JOIN_EPOCH;
  const term = raftGroup.leaderTerm.confirmed;
  const topics = await resolveSubscription(raftGroup, call.peer, request);
  if ("error" in topics) return topics;
  if (term !== raftGroup.leaderTerm.confirmed) {
    return { ok: false, error: "not_coordinator" };
  }
  // Another subject may have created the group in the meantime.
  authorizeGroup(raftGroup, call.peer, groupId);
  if (isJoin) checkGroupLimit(raftGroup, call, groupId);
  const resolved = { ...request, ...identifyClient(call), ...topics };
  return whileOpen(
    call,
    raftGroup.coordinator.consumerHeartbeat(groupId, resolved),
  );
}

/** Throws if a group does not exist and the caller may not create another one. */
function checkGroupLimit(
  raftGroup: RaftGroup,
  { peer }: Call,
  groupId: string,
): void {
  const identity = identifyGroup(raftGroup, peer, groupId);
  raftGroup.replica.tables.check(findGroupClaims(raftGroup.replica, identity));
}

/** Returns an operation that runs on the confirmed leader, if the caller may use the group. */
function onCoordinator<
  Request extends { readonly groupId: string },
  Response,
>(
  dispatcher: Dispatcher,
  execute: (
    raftGroup: RaftGroup,
    call: Call,
    request: Request,
  ) => Response | Promise<Response>,
): UnaryOperation<Request, Response> {
  const spec = { servesRecords: true };
  return dispatcher.withoutMethod(spec, async (call, request) => {
    if (request.groupId === "") {
      throw new ProglogError("invalid_argument", "The group ID is empty");
    }
    const { raftGroup } = dispatcher.node;
    if (raftGroup.leaderTerm.confirmed === undefined) {
      await raftGroup.leaderTerm.confirm();
    }
    checkStateComplete(raftGroup);
    // No `await` may follow this check, or two subjects could both create the group.
    authorizeGroup(raftGroup, call.peer, request.groupId);
    return execute(raftGroup, call, request);
  });
}

/**
 * Waits for a response, or rejects with `cancelled` when the call ends. The member
 * then stays in the group until it returns or its session expires.
 */
function whileOpen<T>({ signal }: Call, response: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = () =>
      reject(new ProglogError("cancelled", "The request was cancelled"));
    if (signal.aborted) cancel();
    signal.addEventListener("abort", cancel, { once: true });
    response.then(resolve, reject)
      .finally(() => signal.removeEventListener("abort", cancel));
  });
}
