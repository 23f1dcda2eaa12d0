/**
 * Relays a producer's request from a former leader to its successor. A request can
 * cross a leadership transfer, and KafkaJS retries neither a commit nor its offsets.
 *
 * A relayed request may be delayed like any other (producer_session.ts). The former
 * leader therefore relays only what it would have accepted at the end of its term, and
 * the leader of the next term accepts it only as the producer's first request.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../../core/names.ts";
import * as api from "../../../rpc/gen/proglog/v1/transactions_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import type { CommitOffsetsRequest } from "../consumer_groups/commit_offsets.ts";
import type { ApiOperation, Dispatcher } from "../../requests/dispatcher.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import {
  addOffsets,
  authorizeProducer,
  commitOffsets,
  endTransaction,
  type TransactionRequest,
} from "./producer_requests.ts";

type RelayRequest = Plain<api.RelayProducerRequest>;

/** The part of a relayed request that depends on its API. */
type RelayedAction = Pick<RelayRequest, "addGroup" | "offsets" | "commit">;

/** The operation that runs a relayed request on the leader. */
export type RelayOperation = ApiOperation<
  api.RelayProducerRequest,
  api.RelayProducerResponse
>;

/** The implementations of the requests that are relayed if the leadership has ended. */
export interface RelayingRequests {
  readonly addOffsets: typeof addOffsets;
  readonly commitOffsets: typeof commitOffsets;
  readonly end: typeof endTransaction;
}

/** Returns the operation that runs a relayed request on the leader. */
export function relayOperation(dispatcher: Dispatcher): RelayOperation {
  return dispatcher.onLeader({
    method: api.Transactions.method.relayProducer,
    authorize: (call, { id }: RelayRequest) => {
      authorizeProducer(dispatcher.node.raftGroup, call, id);
      return DEFAULT_LOG;
    },
    execute: async (raftGroup, call, request) => ({
      applied: await runRelayed(raftGroup, call, request),
    }),
  });
}

/** Returns implementations that fall back to `relay`. */
export function relayingRequests(relay: RelayOperation): RelayingRequests {
  /** Returns an error handler that rethrows unless the next leader applies the action. */
  const recover =
    (
      { transactions }: RaftGroup,
      call: Call,
      { producer }: TransactionRequest,
      toAction: () => RelayedAction,
    ) =>
    async (error: unknown): Promise<void> => {
      if (!isLeadershipError(error)) throw error;
      // The libraries that report their names retry, which a relay would only delay.
      if (producer.connection.softwareName) throw error;
      const action = toAction();
      const channel = action.offsets ? "offsets" : "control";
      const term = transactions.findTermToRelay(producer, channel);
      if (term === undefined) throw error;
      const { id, producerId, epoch } = producer;
      const request = {
        id,
        producerId: `${producerId}`,
        epoch,
        term,
        ...action,
      };
      const { applied } = await relay(call, request).catch((cause) => {
        // The client learns of any rejection when it retries on the leader.
        throw isProglogError(cause) ? error : cause;
      });
      if (!applied) throw error;
    };
  return {
    addOffsets: (raftGroup, call, request) =>
      addOffsets(raftGroup, call, request).catch(
        recover(
          raftGroup,
          call,
          request,
          () => ({ addGroup: request.groupId }),
        ),
      ),
    commitOffsets: (raftGroup, call, request) =>
      commitOffsets(raftGroup, call, request).catch(async (error) => {
        await recover(raftGroup, call, request, () => toOffsetsAction(request))(
          error,
        );
        return request.offsets.map(() => undefined);
      }),
    end: (raftGroup, call, request) =>
      endTransaction(raftGroup, call, request).catch(
        recover(raftGroup, call, request, () => ({
          commit: request.outcome === "committed",
        })),
      ),
  };
}

function isLeadershipError(error: unknown): boolean {
  return isProglogError(error, "not_leader") ||
    isProglogError(error, "outcome_unknown");
}

function toOffsetsAction(
  { groupId, claim, offsets }: CommitOffsetsRequest,
): RelayedAction {
  return { offsets: { groupId, ...claim, partitions: offsets } };
}

/** Runs a relayed request, and reports whether it has succeeded in full. */
async function runRelayed(
  raftGroup: RaftGroup,
  call: Call,
  { id, producerId, epoch, term, addGroup, offsets, commit }: RelayRequest,
): Promise<boolean> {
  if (!call.peer.isForwarded || !/^\d{1,19}$/.test(producerId)) return false;
  await raftGroup.leaderTerm.confirm();
  // No wait may separate this check from the admission of the request.
  const connection = raftGroup.transactions.acceptRelay(id, term);
  if (connection === undefined) return false;
  const producer = { id, producerId: BigInt(producerId), epoch, connection };
  if (offsets !== undefined) {
    const { groupId, generationId, memberId, instanceId, partitions } = offsets;
    const failures = await commitOffsets(raftGroup, call, {
      producer,
      groupId,
      claim: { generationId, memberId, instanceId },
      offsets: partitions.map(({ epoch, ...rest }) =>
        epoch === undefined ? rest : { ...rest, epoch }
      ),
    });
    return failures.every((failure) => failure === undefined);
  }
  if (addGroup !== undefined) {
    await addOffsets(raftGroup, call, { producer, groupId: addGroup });
  } else if (commit !== undefined) {
    const outcome = commit ? "committed" : "aborted";
    await endTransaction(raftGroup, call, { producer, outcome });
  } else return false;
  return true;
}
