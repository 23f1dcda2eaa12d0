/** Routes a stream that only the leader can serve, such as a subscription. */
import { ProglogError } from "../../../core/errors.ts";
import type { ApiMethod } from "../../rpc/types.ts";
import { leaderBarrier } from "../barriers.ts";
import { checkCredential } from "../access/guard.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ForwardedStream } from "./leader_transport.ts";
import { ReadAccess } from "../read_access.ts";
import type { Call, Caller, Sink } from "../types.ts";

/** A bidirectional stream whose first request has been read and authorized. */
export interface OpenedStream<Request, Response> {
  readonly method: ApiMethod;
  /** The log that the stream reads. */
  readonly log: string;
  readonly firstRequest: Request;
  readonly remainingRequests: AsyncIterator<Request>;
  readonly sink: Sink<Response>;
}

/**
 * Returns "local" if this node is the leader and must serve the stream. Otherwise it
 * relays the stream in both directions until it ends; after a leader change the client
 * opens a new one. Throws `unavailable` if no leader is known.
 */
export async function routeStream<Request, Response>(
  raftGroup: RaftGroup,
  call: Call,
  stream: OpenedStream<Request, Response>,
): Promise<"local" | "relayed"> {
  if (!call.peer.isForwarded) {
    const leader = raftGroup.forwarder.leaders.leader();
    if (leader === undefined) throw leaderlessError();
    if (leader.kind === "remote") {
      await relay(raftGroup, call, { ...stream, address: leader.address });
      return "relayed";
    }
  }
  await leaderBarrier(raftGroup, call);
  return "local";
}

async function relay<Request, Response>(
  raftGroup: RaftGroup,
  call: Call,
  stream: OpenedStream<Request, Response> & { readonly address: string },
): Promise<void> {
  const { method, log, sink, address } = stream;
  // The leader does not know this node's files, so both nodes check the caller.
  const access = new ReadAccess(raftGroup, log, call);
  const upstream = await raftGroup.forwarder
    .openStream<Request, Response>(method, call, address);
  const denied = Promise.withResolvers<never>();
  const stopWatch = access.watch(denied.reject);
  await Promise.race([
    denied.promise,
    copyResponses(upstream, { sink, access }),
    // Responses may continue after the last request, so this never resolves.
    copyRequests(stream, upstream, call.peer).then(() =>
      new Promise(() => undefined)
    ),
  ]).catch((error) => {
    // A caller that ends its stream also cancels the relayed one. That is not a
    // failure.
    throw call.isClosed ? call.signal.reason : error;
  }).finally(stopWatch);
}

async function copyRequests<Request>(
  { firstRequest, remainingRequests }: OpenedStream<Request, never>,
  upstream: ForwardedStream<Request, unknown>,
  caller: Caller,
): Promise<void> {
  upstream.send(firstRequest);
  for (;;) {
    const { done, value } = await remainingRequests.next();
    if (done) return upstream.end();
    checkCredential(caller);
    if (upstream.send(value)) continue;
    try {
      await upstream.drained();
    } catch {
      // The response stream reports the failure, after delivering the earlier
      // responses.
      return;
    }
  }
}

async function copyResponses<Response>(
  upstream: ForwardedStream<never, Response>,
  { sink, access }: {
    readonly sink: Sink<Response>;
    readonly access: ReadAccess;
  },
): Promise<void> {
  for await (const response of upstream.responses) {
    access.check();
    if (!sink.send(response)) await sink.drained();
  }
}

function leaderlessError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot subscribe now: no leader is known",
    { outcome: "not_done" },
  );
}
