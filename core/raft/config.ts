/** Raft's tunable timeouts and limits, and their defaults. */

/**
 * Timeouts and limits of a Raft node. The field names are part of the released
 * API.
 */
export interface RaftConfig {
  /**
   * The base election timeout. A node campaigns after a random delay of one to
   * two timeouts without a leader. For one timeout after hearing from a leader,
   * a node grants no votes. A leader steps down after one timeout without
   * contact with a quorum.
   */
  readonly electionTimeoutMs: number;
  /** Interval between the leader's heartbeats. */
  readonly heartbeatIntervalMs: number;
  /**
   * How long after a call of `Raft.awaitCommits` a follower keeps requesting
   * immediate commit notifications. Use Infinity if the application never calls
   * that method.
   */
  readonly commitsAwaitedForMs: number;
  /**
   * The election timeout that applies when the leader's process is known to
   * have exited. It should exceed the duration of an election on a busy
   * machine.
   */
  readonly takeOverTimeoutMs: number;
  /**
   * Maximum time that a leader waits for its own write to become durable before
   * it steps down. It waits longer unless a majority of the voters is faster.
   */
  readonly diskStallMaxMs: number;
  /**
   * Maximum total size of the entries in one append. A larger entry is sent
   * alone.
   */
  readonly appendBytesMax: number;
  /** Maximum number of entries in one append. */
  readonly appendEntriesMax: number;
  /** Maximum size of the unacknowledged appends to one follower. */
  readonly inflightBytesMax: number;
  /** Maximum number of unacknowledged appends to one follower. */
  readonly inflightAppendsMax: number;
  /**
   * Maximum size of the entries in one out-of-band retransmission. When the
   * appends to a follower stall, the leader resends the oldest entries on a
   * second connection, "beside" the ordered one.
   */
  readonly besideBytesMax: number;
  /**
   * Maximum size of uncommitted proposals. Further proposals are rejected as
   * "overloaded".
   */
  readonly uncommittedBytesMax: number;
  /** Maximum size of one snapshot chunk. */
  readonly snapshotChunkBytesMax: number;
  /** Maximum number of reads that wait for confirmation at the leader. */
  readonly readsPendingMax: number;
  /**
   * Maximum number of entries by which a learner may lag when it is promoted to
   * voter.
   */
  readonly promoteLagEntriesMax: number;
  /**
   * Number of voters at which learners are no longer promoted automatically.
   */
  readonly votersMax: number;
  /**
   * Time after which this node forces a blocked election, which may lose
   * committed entries. It counts from the moment at which a majority of the
   * voters is connected. With the default, Infinity, only `Raft.forceElection`
   * forces one.
   */
  readonly doubtMaxMs: number;
}

const MIB = 1024 * 1024;

/** The default timeouts and limits. */
export const RAFT_CONFIG_DEFAULT: RaftConfig = {
  electionTimeoutMs: 500,
  heartbeatIntervalMs: 200,
  commitsAwaitedForMs: Infinity,
  takeOverTimeoutMs: 100,
  diskStallMaxMs: 2_000,
  appendBytesMax: MIB,
  appendEntriesMax: 4_096,
  inflightBytesMax: 8 * MIB,
  inflightAppendsMax: 256,
  besideBytesMax: 8 * 1024,
  uncommittedBytesMax: 64 * MIB,
  snapshotChunkBytesMax: MIB,
  readsPendingMax: 10_000,
  promoteLagEntriesMax: 32,
  votersMax: 7,
  doubtMaxMs: Infinity,
};
