/** Asks the members of a cluster to confirm that they have applied a change of access. */
import { isProglogError } from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import {
  Admin,
  type ConfirmAccessResponse,
} from "../rpc/gen/proglog/v1/admin_pb.ts";
import type { Plain } from "../rpc/types.ts";
import { authorizeAdmin } from "./admin/admin_access.ts";
import { logNameBarrier } from "./barriers.ts";
import type { ForwardedCall } from "./leader_transport.ts";
import type { Node } from "./node.ts";
import type { Call } from "./types.ts";

/** How long the leader waits for the confirmations. */
const TIMEOUT_MS = 1_000;

type Confirmation = Plain<ConfirmAccessResponse>;

/**
 * Returns the names of the members that do not confirm within a second that they have
 * applied every acknowledged change. The leader calls it after it has applied one.
 */
export async function findUnconfirmedMembers(node: Node): Promise<string[]> {
  const { clock, scheduler } = node.raftGroup;
  const members = node.raftStatus(DEFAULT_LOG)?.configuration.members ?? [];
  const pending = new Set(members.filter(({ id }) => id !== node.nodeId));
  const servers = node.servers();
  // The node asks in its own name, because the change may have locked its caller out.
  const call: ForwardedCall = {
    peer: { subject: undefined, role: "peer", address: "" },
    metadata: { get: () => undefined, getAll: () => [] },
    deadlineMs: clock.monotonicMs() + TIMEOUT_MS,
    signal: new AbortController().signal,
  };
  const requests = [...pending].map(async (member) => {
    const address = servers.find(({ id }) => id === member.name)?.rpcAddress ??
      member.address;
    const response = await requestConfirmation(node, call, address);
    if (response?.isCurrent && response.nodeId === member.id) {
      pending.delete(member);
    }
  });
  // The deadline does not limit the time to connect.
  const timeout = Promise.withResolvers<void>();
  const cancel = scheduler.after(TIMEOUT_MS, timeout.resolve);
  await Promise.race([Promise.all(requests), timeout.promise]).finally(cancel);
  return [...pending].map(({ name }) => name).sort();
}

/** Returns the response of the node at an address, or undefined if the request fails. */
async function requestConfirmation(
  { raftGroup: { forwarder } }: Node,
  call: ForwardedCall,
  address: string,
): Promise<Confirmation | undefined> {
  try {
    const target = { address, request: {} };
    return await forwarder.callNode(Admin.method.confirmAccess, call, target);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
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
