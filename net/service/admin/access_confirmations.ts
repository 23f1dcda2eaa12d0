/** Asks the members of a cluster to confirm that they have applied a change of access or a repair. */
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import {
  Admin,
  type ConfirmAccessResponse,
} from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { ApiMethod, Plain } from "../../rpc/types.ts";
import { authorizeAdmin } from "./admin_access.ts";
import { logNameBarrier } from "../barriers.ts";
import type { ForwardedCall } from "../requests/leader_transport.ts";
import type { Node } from "../node.ts";
import type { Call } from "../types.ts";

/** How long a node waits for the responses of the other members. */
const TIMEOUT_MS = 1_000;

type Confirmation = Plain<ConfirmAccessResponse>;

/** A member and its response, which is undefined if the request has failed or timed out. */
interface Reply<Response> {
  readonly id: string;
  readonly name: string;
  readonly response: Response | undefined;
}

/**
 * Returns the names of the members that do not confirm within a second that they have
 * applied every acknowledged change. The leader calls it after it has applied one.
 */
export async function findUnconfirmedMembers(node: Node): Promise<string[]> {
  const { confirmAccess } = Admin.method;
  const replies = await callMembers<Confirmation>(node, confirmAccess, {});
  return replies.filter(({ id, response }) =>
    !response?.isCurrent || response.nodeId !== id
  ).map(({ name }) => name).sort();
}

/**
 * Resolves to the result of a repair when the reachable nodes have applied it, so that
 * the operator's next command sees it on any node. A dry run changes nothing.
 */
export async function awaitRepair<Result>(
  node: Node,
  repair: Promise<Result>,
  { dryRun = false }: { readonly dryRun?: boolean } = {},
): Promise<Result> {
  const result = await repair;
  if (!dryRun) await findUnconfirmedMembers(node);
  return result;
}

/** Sends a request to all other members, and waits up to a second for their responses. */
export async function callMembers<Response>(
  node: Node,
  method: ApiMethod,
  request: object,
): Promise<Reply<Response>[]> {
  const { clock, scheduler, forwarder } = node.raftGroup;
  const members = (node.raftStatus(DEFAULT_LOG)?.configuration.members ?? [])
    .filter(({ id }) => id !== node.nodeId);
  const servers = node.servers();
  // The node asks in its own name, because a change may have locked its caller out.
  const call: ForwardedCall = {
    peer: { subject: undefined, role: "peer", address: "" },
    metadata: { get: () => undefined, getAll: () => [] },
    deadlineMs: clock.monotonicMs() + TIMEOUT_MS,
    signal: new AbortController().signal,
  };
  const responses = new Map<string, Response>();
  const requests = members.map(async (member) => {
    const address = servers.find(({ id }) => id === member.name)?.rpcAddress ??
      member.address;
    try {
      const target = { address, request };
      responses.set(member.id, await forwarder.callNode(method, call, target));
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  });
  // The deadline does not limit the time to connect.
  const timeout = Promise.withResolvers<void>();
  const cancel = scheduler.after(TIMEOUT_MS, timeout.resolve);
  await Promise.race([Promise.all(requests), timeout.promise]).finally(cancel);
  return members.map(({ id, name }) => ({
    id,
    name,
    response: responses.get(id),
  }));
}

/** Serves a ConfirmAccess request of another node or of an administrator. */
export async function confirmAccess(
  node: Node,
  call: Call,
): Promise<Confirmation> {
  if (call.peer.credential?.kind !== "node") authorizeAdmin(node, call);
  const { nodeId, raftGroup } = node;
  await logNameBarrier(raftGroup, call.signal);
  return { nodeId, isCurrent: !raftGroup.replica.isSkippingCommands };
}
