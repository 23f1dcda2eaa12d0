/** The actions that an ACL policy can permit. */

/**
 * All ACL actions. "create" is checked against the name of the log to be
 * created.
 */
export const ACTIONS = ["produce", "consume", "admin", "create"] as const;

/** An operation that requires permission. */
export type Action = (typeof ACTIONS)[number];
