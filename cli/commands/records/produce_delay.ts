/** Checks that the queues of a log or topic apply `produce --delay` and `--due`. */
import { isProglogError } from "../../../core/errors.ts";
import { delayIgnoredError } from "../../../core/log/record/job_headers.ts";
import type { ProglogClient, QueueInfo } from "../../../net/client/mod.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import { printNotice } from "../../terminal/output.ts";

/** The options of `produce` that select the target and the delay. */
interface DelayOptions {
  readonly log: string;
  readonly topic?: string | undefined;
  readonly delay?: number | undefined;
  readonly due?: number | undefined;
}

/**
 * Throws `invalid_argument` if all queues of the target ignore delays, and warns if some
 * do. The leader refuses such records too, but not in a conditional append, and only after
 * the command has read its input.
 */
export async function checkDelayApplies(
  client: ProglogClient,
  { log, topic = log, delay = 0, due = 0 }: DelayOptions,
): Promise<void> {
  if (delay === 0 && due <= Date.now()) return;
  const queues = await listQueues(client, topic);
  const ignoring = queues.filter(({ ignoresDelays }) => ignoresDelays);
  if (ignoring.length > 0 && ignoring.length === queues.length) {
    throw delayIgnoredError(topic, ignoring[0]!.queue);
  }
  for (const { queue } of ignoring) {
    printNotice(
      `share group "${
        parseCursorName(queue) ?? queue
      }" gets the records at once, because it does not set proglog.delays.enable=true`,
    );
  }
}

/**
 * Returns the queues of a log that has a Kafka group. Otherwise it returns none, as it does
 * if the caller may only produce.
 */
async function listQueues(
  client: ProglogClient,
  log: string,
): Promise<QueueInfo[]> {
  try {
    // A listing of queues can take long, because the leader scans them.
    const cursors = await Array.fromAsync(client.cursors.list({ log }));
    if (!cursors.some(({ cursor }) => parseCursorName(cursor))) return [];
    return await Array.fromAsync(client.queues.list({ log }));
  } catch (error) {
    const isHidden = isProglogError(error, "permission_denied") ||
      isProglogError(error, "not_found");
    if (!isHidden) throw error;
    return [];
  }
}
