/** How long a voter waits for its leader, as configured or by default. */
import { RAFT_CONFIG_DEFAULT, type RaftConfig } from "../raft/config.ts";

export function electionTimeoutOf(
  { raft }: { readonly raft?: Partial<RaftConfig> },
): number {
  return { ...RAFT_CONFIG_DEFAULT, ...raft }.electionTimeoutMs;
}
