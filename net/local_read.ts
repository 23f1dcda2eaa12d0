/** The way out of a read that fails because no leader confirms it. */
import { isProglogError, ProglogError } from "../core/errors.ts";

const REMEDY =
  'a read with the consistency "local" needs no majority, but may miss the newest records';

/** Returns an error like `cause` whose message names the consistency "local". */
export function offerLocalRead(cause: ProglogError): ProglogError {
  const { code, message, details } = cause;
  if (message.endsWith(REMEDY)) return cause;
  return new ProglogError(code, `${message}; ${REMEDY}`, { details, cause });
}

/**
 * Applies `offerLocalRead` to the timeout of a read that waits for a leader, and returns
 * any other error unchanged. A node may wait longer than its client, and so not respond.
 */
export function explainReadTimeout<E>(
  error: E,
  consistency: string,
  { hasReachedCluster }: { readonly hasReachedCluster: boolean },
): E | ProglogError {
  // If no node has ever responded, the address is the likelier cause.
  const isWaiting = isProglogError(error, "deadline_exceeded") &&
    consistency !== "local" && hasReachedCluster;
  return isWaiting ? offerLocalRead(error) : error;
}
