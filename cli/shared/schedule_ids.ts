/** Looks up the schedules that a change of their topic affects. */
import { isProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { formatNames } from "../text/names.ts";

/**
 * Returns the IDs of a topic's schedules as a list for a message. It returns undefined if
 * there are none, or if the caller cannot list them, which must not prevent the change.
 */
export async function formatScheduleIds(
  { queues }: ProglogClient,
  topic: string,
): Promise<string | undefined> {
  try {
    const ids = (await queues.schedules(topic)).map(({ id }) => id);
    return ids.length === 0 ? undefined : formatNames(ids, ids.length);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}
