/** How the cluster is, in the one sentence that matters. Pure. */
import type { LogStatus } from "./messages.ts";
import { toleranceInWords } from "./words.ts";

interface SeenNode {
  readonly server: { readonly id: string };
  /** Undefined while it does not answer here. */
  readonly status: unknown;
  /** It answers neither here nor to the leader. */
  readonly isSilent: boolean;
}

interface SeenCluster {
  readonly nodes: readonly SeenNode[];
  readonly leader: unknown;
  readonly logs: readonly Pick<
    LogStatus,
    "appendBlocked" | "atRisk" | "raft"
  >[];
  /** Why nothing is known. */
  readonly failure: string;
}

export function healthOf(
  { nodes, leader, logs, failure }: SeenCluster,
): { kind: "" | "good" | "warn" | "bad"; text: string } {
  if (failure !== "") return { kind: "bad", text: failure };
  if (nodes.length === 0) return { kind: "", text: "Asking the cluster…" };
  const silent = namesOf(nodes.filter(({ isSilent }) => isSilent));
  if (leader === undefined) {
    const who = silent === "" ? "" : `; silent: ${silent}`;
    return { kind: "bad", text: `Nobody leads: writes wait${who}` };
  }
  const blocked = logs.find((log) => log.appendBlocked || log.atRisk);
  if (blocked !== undefined) {
    return { kind: "bad", text: blocked.appendBlocked || blocked.atRisk };
  }
  const left = logs[0]?.raft?.faultToleranceLeft ?? 0;
  const rest = toleranceInWords(left);
  if (silent !== "") return { kind: "warn", text: `${silent} silent; ${rest}` };
  // A node that has just started is linked to the leader before this page reaches it.
  const late = namesOf(nodes.filter(({ status }) => status === undefined));
  if (late !== "") return { kind: "", text: `Waiting for ${late}; ${rest}` };
  const all = nodes.length === 1
    ? "The node answers"
    : `All ${nodes.length} nodes answer`;
  return { kind: "good", text: `${all}; ${rest}` };
}

function namesOf(nodes: readonly SeenNode[]): string {
  return nodes.map(({ server }) => server.id).join(", ");
}
