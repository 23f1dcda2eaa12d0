/** The limits and delays of the consumer group protocol. */

/** The range of session timeouts that a member may request. */
export const SESSION_TIMEOUT_MIN_MS = 1_000;
export const SESSION_TIMEOUT_MAX_MS = 30 * 60_000;

/**
 * The time for which the first rebalance of an empty group waits for another
 * member, so that consumers that start together join one generation.
 */
export const INITIAL_DELAY_MS = 200;

/** The delay before a failed store is repeated. */
export const STORE_RETRY_MS = 1_000;

/** Maximum number of members of a group. */
export const MEMBERS_MAX = 1_000;

/**
 * Maximum size of a classic group of consumers in memory, where each member lists all
 * its topics. The group's leader receives the lists in one response.
 */
export const CLASSIC_GROUP_BYTES_MAX = 24 * 1024 * 1024;

/** Maximum number of member IDs that a group has issued and that are still unused. */
export const PENDING_IDS_MAX = 1_000;

/** Maximum number of protocols that a member may offer. */
export const PROTOCOLS_MAX = 32;

/** Maximum size of all groups in a coordinator's memory. One subject can use half. */
export const COORDINATOR_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Maximum number of groups in a coordinator's memory. Empty groups do not count.
 * One subject can own half.
 */
export const ACTIVE_GROUPS_MAX = 20_000;

/** The size that is charged for the bookkeeping of a member or a pending ID. */
export const MEMBER_OVERHEAD_BYTES = 512;

/** The default timing of the members that use the consumer protocol. */
export const CONSUMER_TIMING = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
} as const;

/**
 * The heartbeat interval of a member that has not reached its target. It bounds the
 * time for which a revoked partition has no consumer.
 */
export const RECONCILING_INTERVAL_MS = 500;

/** Maximum number of requests that wait for the next store of a group. */
export const WAITING_REQUESTS_MAX = 4 * MEMBERS_MAX;
