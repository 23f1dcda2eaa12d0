/** The time limit of the searches that `proglog doctor` runs in jobs and readers. */
import type { ProglogClient } from "../../../net/client/mod.ts";

/** Maximum duration of the searches of one check. */
const SEARCH_MAX_MS = 2_000;

/**
 * Runs a search, and closes the client when the time is up, which fails its requests.
 * `isExpired` reports whether that has happened.
 */
export async function withSearchLimit<Result>(
  client: ProglogClient,
  search: (isExpired: () => boolean) => Promise<Result>,
): Promise<Result> {
  let closing: Promise<void> | undefined;
  const timer = setTimeout(() => closing = client.close(), SEARCH_MAX_MS);
  try {
    return await search(() => closing !== undefined);
  } finally {
    clearTimeout(timer);
    await closing;
  }
}
