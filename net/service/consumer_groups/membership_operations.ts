/**
 * The operations by which consumers join and leave a consumer group. They run only
 * on the leader and are not forwarded: clients find the coordinator themselves.
 */
import { parseEndpoint } from "../../../core/address.ts";
import { ProglogError } from "../../../core/errors.ts";
import type {
  GroupError,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  MemberIdentity,
  SyncRequest,
  SyncResponse,
} from "../../../core/kafka/types.ts";
import type { Dispatcher, UnaryOperation } from "../dispatcher.ts";
import type { Call } from "../types.ts";
import type { Coordinator } from "./coordinator.ts";
import { checkStateComplete } from "../replica.ts";
import { authorizeGroup, identifyGroup } from "./group_store.ts";
import { findGroupClaims } from "../limits/table_claims.ts";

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
}

/** Returns the operations of the group protocol. */
export function membershipOperations(
  dispatcher: Dispatcher,
): MembershipOperations {
  return {
    join: onCoordinator(dispatcher, (coordinator, call, request) => {
      const { subject = "", address } = call.peer;
      const clientHost = `/${parseEndpoint(address)?.host ?? address}`;
      const { raftGroup } = dispatcher.node;
      const identity = identifyGroup(raftGroup, call.peer, request.groupId);
      raftGroup.replica.tables.check(
        findGroupClaims(raftGroup.replica, identity),
      );
      const joining = { ...request, subject, clientHost };
      return whileOpen(call, coordinator.join(request.groupId, joining));
    }),
    sync: onCoordinator(
      dispatcher,
      (coordinator, call, request) =>
        whileOpen(call, coordinator.sync(request.groupId, request)),
    ),
    heartbeat: onCoordinator(
      dispatcher,
      (coordinator, _call, claim) =>
        coordinator.heartbeat(claim.groupId, claim),
    ),
    leave: onCoordinator(
      dispatcher,
      (coordinator, _call, { groupId, members }) =>
        coordinator.leave(groupId, members),
    ),
  };
}

/** Returns an operation that runs on the confirmed leader, if the caller may use the group. */
function onCoordinator<Request extends { readonly groupId: string }, Response>(
  dispatcher: Dispatcher,
  execute: (
    coordinator: Coordinator,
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
    return execute(raftGroup.coordinator, call, request);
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
