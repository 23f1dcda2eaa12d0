/** Proposes a change of the Raft configuration, and tracks its entry. */
import type { ConfigurationChange } from "../../raft/configuration.ts";
import type { ReplicaRaft } from "./ready_worker.ts";
import type { ChangeOutcome } from "../types.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";

/** Proposes a membership change and waits for its outcome. */
export function proposeChange(
  raft: ReplicaRaft,
  { pendingEntries, change, nowMs }: {
    readonly pendingEntries: PendingEntries;
    readonly change: ConfigurationChange;
    readonly nowMs: number;
  },
): ChangeOutcome | Promise<ChangeOutcome> {
  const result = raft.proposeConfigurationChange(change, nowMs);
  if (!result.ok) return result;
  const { index } = result;
  const { term } = raft.status;
  return new Promise((resolve) =>
    pendingEntries.wait({
      index,
      term,
      committed: () => resolve({ ok: true }),
      failed: ({ outcome }) =>
        resolve({
          ok: false,
          reason: outcome === "unknown" ? "unknown" : "lost",
        }),
    })
  );
}
