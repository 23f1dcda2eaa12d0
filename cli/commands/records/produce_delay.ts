/** Checks that the queues of a log or topic apply `produce --delay` and `--due`. */
import { isProglogError } from "../../../core/errors.ts";
import { delayIgnoredError } from "../../../core/log/record/job_headers.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { parseCursorName } from "../../../core/text/vocabulary.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { formatCommand } from "../../text/command_line.ts";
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
  const cursors = await unlessHidden(
    Array.fromAsync(client.cursors.list({ log: topic })),
  );
  if (cursors?.length === 0) {
    await warnOfRetention(client, topic, Math.max(delay, due - Date.now()));
  }
  // A listing of queues can take long, because the leader scans them.
  if (!cursors?.some(({ cursor }) => parseCursorName(cursor))) return;
  const queues =
    await unlessHidden(Array.fromAsync(client.queues.list({ log: topic }))) ??
      [];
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

/** Warns if the age limit of a topic without a queue is shorter than a delay. */
async function warnOfRetention(
  { logs }: ProglogClient,
  topic: string,
  delayMs: number,
): Promise<void> {
  const retentionMs = (await unlessHidden(logs.describe(topic)))?.retentionMs;
  // 0 is no limit, and the limit of the agents is not known here.
  if (typeof retentionMs !== "number" || retentionMs === 0) return;
  if (retentionMs >= delayMs) return;
  printNotice(
    `warning: retention can delete the records of ${topic} after ${
      formatDuration(retentionMs)
    }, before these are due. To keep them, create its queue now with \`${
      formatCommand("queues set", [topic])
    }\``,
  );
}

/** Resolves to undefined if the topic does not exist, or the caller may only produce. */
async function unlessHidden<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    const isHidden = isProglogError(error, "permission_denied") ||
      isProglogError(error, "not_found");
    if (!isHidden) throw error;
    return undefined;
  }
}
