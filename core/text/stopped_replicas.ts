/**
 * The reasons other than disk space for which a replica rejects appends. A node's status
 * has only the message of the error, so clients recognize a reason by its prefix.
 */

/** The prefix of the error message for each reason. */
export const STOP_PREFIXES = {
  fenced: "This node has stopped serving",
  stopping: "The agent is stopping",
  failed: "The log on this node has failed",
} as const;

/** The reason why a replica rejects all requests. */
export type StopReason = keyof typeof STOP_PREFIXES;

/** Returns the reason that a message states, or undefined for any other message. */
export function parseStopReason(message: string): StopReason | undefined {
  const reasons = Object.keys(STOP_PREFIXES) as StopReason[];
  return reasons.find((reason) => message.startsWith(STOP_PREFIXES[reason]));
}
