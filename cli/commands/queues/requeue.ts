/**
 * `proglog work LOG --requeue`: appends dead letters to their original logs.
 * The leader normally does this. Agents of version 0.2.0 cannot, so the client
 * then does it, and tracks its progress in the same cursor as the leader would.
 */
import {
  DEAD_LETTER_LOG_SUFFIX,
  deadLetterLogName,
  REQUEUE_CURSOR,
} from "../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError } from "../../../core/errors.ts";
import { decodeLetterHead } from "../../../core/log/record/dead_letter.ts";
import type {
  Producer,
  ProglogClient,
  RequeuedLetters,
} from "../../../net/client/mod.ts";
import { printNotice } from "../../terminal/output.ts";
import { formatRecordCount } from "../../text/units.ts";

/**
 * Requeues all dead letters that have not been retried or discarded. `log`
 * names either the dead-letter log or the original log. Returns the number of
 * jobs appended, by log name.
 */
export async function requeue(
  client: ProglogClient,
  log: string,
): Promise<ReadonlyMap<string, number>> {
  const { requeued, skipped } = await client.queues.requeue(log).catch(
    async (error) => {
      const isOlderAgent = isProglogError(error) &&
        error.details["kind"] === "older_agent";
      if (!isOlderAgent) throw error;
      return await requeueInClient(
        client,
        await findDeadLetterLog(client, log),
      );
    },
  );
  if (skipped > 0) {
    printNotice(
      `skipped ${
        formatRecordCount(skipped)
      }: not a dead letter, or the letter of a deleted job`,
    );
  }
  return new Map(Object.entries(requeued));
}

/** Requeues the dead letters of all partitions of a topic, like {@link requeue}. */
export async function requeueTopic(
  client: ProglogClient,
  topic: string,
): Promise<ReadonlyMap<string, number>> {
  const info = await client.topics.describe(topic, { partitions: true });
  const counts = new Map<string, number>();
  for (const { log } of info.partitions) {
    for (const [target, count] of await requeue(client, log)) {
      counts.set(target, (counts.get(target) ?? 0) + count);
    }
  }
  return counts;
}

async function findDeadLetterLog(
  client: ProglogClient,
  log: string,
): Promise<string> {
  if (log.endsWith(DEAD_LETTER_LOG_SUFFIX)) return log;
  const prefix = deadLetterLogName(log);
  for await (const { name } of client.logs.list({ prefix })) {
    if (name === prefix) return name;
  }
  return log;
}

/**
 * Requeues dead letters on the client side. A letter that is in flight when
 * this process is killed may be requeued twice.
 */
async function requeueInClient(
  client: ProglogClient,
  log: string,
): Promise<RequeuedLetters> {
  const { nextOffset: endOffset } = await client.logs.describe(log);
  const counts = new Map<string, number>();
  const producers = new Map<string, Producer>();
  const completion = new AbortController();
  let skipped = 0;
  await using records = client.subscribe({
    log,
    cursor: REQUEUE_CURSOR,
    signal: completion.signal,
    onLease: ({ nextOffset }) => {
      if (nextOffset >= endOffset) completion.abort();
    },
  });
  for await (const record of records) {
    const { value, key, headers, type, timestampMs, flags = 0 } = record;
    const letter = decodeLetterHead({
      value,
      key,
      headers,
      type,
      timestampMs,
      flags,
    });
    if (letter?.job === undefined) {
      skipped += 1;
    } else {
      const producer = producers.get(letter.log) ??
        client.producer({ log: letter.log });
      producers.set(letter.log, producer);
      await producer.send(letter.job);
      counts.set(letter.log, (counts.get(letter.log) ?? 0) + 1);
    }
    record.ack();
    if (record.offset + 1 >= endOffset) break;
  }
  return { requeued: Object.fromEntries(counts), skipped };
}
