/** Reads what an activity has written to a log. */
import { isProglogError } from "../../../core/errors.ts";
import type { ConsumeRange, ProglogClient } from "../../../net/client/mod.ts";
import type { Context } from "./types.ts";

/** Returns the values in a range of a log, using a linearizable read. */
export async function readValues(
  client: ProglogClient,
  range: ConsumeRange,
): Promise<string[]> {
  const records = client.records({ ...range, consistency: "linearizable" });
  return await Array.fromAsync(
    records,
    ({ value }) => new TextDecoder().decode(value),
  );
}

/**
 * Returns a `Driver.poll` function that delivers each new record of a log once.
 * If the log is replaced by one with the same name, it continues at the start
 * of the new log.
 */
export function tailLog(context: Context, log: string): () => Promise<void> {
  let position = { id: 0, offset: 0 };
  return async () => {
    const admin = context.admin();
    try {
      const { id } = await admin.logs.describe(log);
      if (id !== position.id) position = { id, offset: 0 };
    } catch (error) {
      if (isProglogError(error, "not_found")) return;
      throw error;
    }
    const range = { log, offset: position.offset };
    const records = admin.records({ ...range, consistency: "linearizable" });
    for await (const { offset, value } of records) {
      position.offset = offset + 1;
      context.deliver(new TextDecoder().decode(value));
    }
  };
}
