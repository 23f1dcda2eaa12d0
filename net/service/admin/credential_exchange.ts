/**
 * Shares the use of credentials among the members of a cluster. A client may present
 * its new certificate to another node than its old one, and a restarted node knows neither.
 */
import { ProglogError } from "../../../core/errors.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import * as api from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { callMembers } from "./access_confirmations.ts";
import { isExpiringKind } from "../access/credential_usage.ts";
import type { Node } from "../node.ts";
import type { Call } from "../types.ts";

/** The interval at which a node samples the use of credentials, and asks the others. */
const ROUND_INTERVAL_MS = MINUTE_MS;
/** Maximum number of subjects in one request. */
const SUBJECTS_MAX = 100;

/** Starts the periodic exchange of a node. Returns a function that stops it. */
export function startCredentialExchange(node: Node): () => void {
  const { authenticator, scheduler, clock, timeSlicer } = node.raftGroup;
  if (authenticator === undefined) return () => undefined;
  let isStopped = false;
  const runRound = async (): Promise<void> => {
    authenticator.startUsageRound();
    const expiring = await timeSlicer.run(
      authenticator.usage.listExpiring(clock.wallMs()),
    );
    const subjects = [...new Set(expiring.map(({ subject }) => subject))];
    if (!isStopped && subjects.length > 0) await fetchUses(node, subjects);
    if (!isStopped) cancel = scheduler.after(ROUND_INTERVAL_MS, runRound);
  };
  let cancel = scheduler.after(ROUND_INTERVAL_MS, runRound);
  return () => {
    isStopped = true;
    cancel();
  };
}

/** Records what the members that respond in time know about the credentials of subjects. */
export async function fetchUses(
  node: Node,
  subjects: readonly string[],
): Promise<void> {
  const { authenticator, clock, timeSlicer } = node.raftGroup;
  const replies = await callMembers<Plain<api.ListCredentialUsesResponse>>(
    node,
    api.Admin.method.listCredentialUses,
    { subjects: subjects.slice(0, SUBJECTS_MAX) },
  );
  for (const { response } of replies) {
    for (const { kind, ...use } of response?.uses ?? []) {
      if (!isExpiringKind(kind)) continue;
      authenticator?.usage.record({ ...use, kind }, clock.wallMs());
    }
    await timeSlicer.yieldIfDue();
  }
}

/** Serves a ListCredentialUses request. It returns hashes, so only nodes may send it. */
export function listUses(
  { raftGroup: { authenticator } }: Node,
  { peer }: Call,
  { subjects }: Plain<api.ListCredentialUsesRequest>,
): Fields<api.ListCredentialUsesResponse> {
  if (peer.credential?.kind !== "node") {
    throw new ProglogError(
      "permission_denied",
      "Cannot list the use of credentials: the call needs the certificate of a node",
    );
  }
  return {
    uses: subjects.slice(0, SUBJECTS_MAX).flatMap((subject) =>
      authenticator?.usage.listOf(subject) ?? []
    ),
  };
}
