/** Periodically deletes the consumer groups that have been idle for too long. */
import { isProglogError } from "../../core/errors.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import { expireGroups } from "../service/kafka/consumer_groups/deletions.ts";
import type { RaftGroup } from "../service/raft_group.ts";
import type { Host } from "./host.ts";

const INTERVAL_MAX_MS = 10 * MINUTE_MS;

/** Starts the expiry of consumer groups, and returns a function that stops it. */
export function startGroupExpiry(
  raftGroup: RaftGroup,
  { scheduler, logger }: Pick<Host, "scheduler" | "logger">,
): () => void {
  const intervalMs = Math.min(INTERVAL_MAX_MS, raftGroup.groupExpiryMs);
  const run = async (): Promise<void> => {
    cancel = scheduler.after(intervalMs, run);
    try {
      const { length: groups } = await expireGroups(raftGroup);
      if (groups > 0) logger.info("deleted idle consumer groups", { groups });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      logger.warn("cannot delete idle consumer groups", { error });
    }
  };
  let cancel = scheduler.after(intervalMs, run);
  return () => cancel();
}
