/**
 * Finds the queues that have ready jobs and workers, but assign nothing. `status` and
 * the console's header both use it, so this file must run in a browser.
 */
import { MINUTE_MS } from "../../core/timing/time.ts";
import {
  describeQueue,
  parsePartition,
  type Partition,
} from "../../core/text/vocabulary.ts";

/** The remedy for a stuck queue. */
export const STUCK_QUEUE_REMEDY =
  "Restart its workers. If it stays stuck, elect another leader with `proglog cluster transfer-leader`, or restart a single node";

/** The time for which a job must have been ready. */
const READY_MIN_MS = MINUTE_MS;
/** The time between the two listings. A worker is idle briefly between two jobs. */
const CONFIRM_AFTER_MS = 2_000;

/** The state of a queue in one partition. */
export interface QueueSample {
  readonly log: string;
  /** The partition of `log`. Defaults to the one that its name suggests. */
  readonly place?: Partition;
  readonly queue: string;
  readonly workers: number;
  readonly hasAbsentWorkers?: boolean;
  readonly running: number;
  readonly delayed: number;
  readonly failed: number;
  readonly byKey: boolean;
  readonly isPaused: boolean;
  readonly isAtLimit: boolean;
  readonly isThrottled?: boolean;
  readonly stallReason?: string;
  readonly unwrittenLetters?: unknown;
  readonly oldest: {
    readonly offset: number;
    readonly attempts: number;
    readonly ageMs: number;
  } | undefined;
}

/**
 * Returns a description of each stuck queue. If some of `queues` look stuck, it calls
 * `listAgain` after a pause, and reports those whose oldest job is still waiting.
 */
export async function findStuckQueues(
  queues: readonly QueueSample[],
  listAgain: () => Promise<readonly QueueSample[]>,
  pauseMs: number = CONFIRM_AFTER_MS,
): Promise<string[]> {
  const suspects = new Set(findIdleQueues(queues).map(identifyOldestJob));
  if (suspects.size === 0) return [];
  await new Promise((resolve) => setTimeout(resolve, pauseMs));
  const stuck = findIdleQueues(await listAgain())
    .filter((queue) => suspects.has(identifyOldestJob(queue)));
  const names = stuck.map((sample) =>
    describeQueue({ topic: getTopic(sample), partition: 0 }, sample.queue)
  );
  return [...new Set(names)].map((name) =>
    `${name} has ready jobs and workers, but assigns no job`
  );
}

/** Returns the queues with a ready job that nothing holds back, and no running job. */
function findIdleQueues(queues: readonly QueueSample[]): QueueSample[] {
  // A worker may be busy with a job from another partition.
  const identify = (queue: QueueSample): string =>
    `${getTopic(queue)} ${queue.queue}`;
  const busy = new Set(queues.filter((it) => it.running > 0).map(identify));
  return queues.filter((queue) =>
    queue.workers > 0 && !busy.has(identify(queue)) && !isHeldBack(queue) &&
    queue.oldest?.attempts === 0 && queue.oldest.ageMs > READY_MIN_MS
  );
}

/** Reports whether a setting or a known problem explains why a queue's jobs wait. */
function isHeldBack(queue: QueueSample): boolean {
  const mayWaitForKey = queue.byKey && queue.delayed + queue.failed > 0;
  return queue.isPaused || queue.isAtLimit || mayWaitForKey ||
    queue.hasAbsentWorkers === true ||
    Boolean(queue.isThrottled || queue.stallReason || queue.unwrittenLetters);
}

function identifyOldestJob({ log, queue, oldest }: QueueSample): string {
  return `${log} ${queue} ${oldest?.offset}`;
}

function getTopic({ log, place }: QueueSample): string {
  return (place ?? parsePartition(log)).topic;
}
