/** Resolves the election timeout from a replica's options. */
import { RAFT_CONFIG_DEFAULT, type RaftConfig } from "../raft/config.ts";

/** Returns the configured election timeout in milliseconds, or the default. */
export function getElectionTimeoutMs(
  { raft }: { readonly raft?: Partial<RaftConfig> },
): number {
  return raft?.electionTimeoutMs ?? RAFT_CONFIG_DEFAULT.electionTimeoutMs;
}
