/**
 * What every part of an agent gets: the machine's clock, timers, chance and
 * disk, the log lines, what is counted, and the way to say that the node must end.
 */
import { CoalescingScheduler } from "../../core/coalescing_scheduler.ts";
import type { Clock, Disk, Random, Scheduler } from "../../core/env.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createDisk } from "../os/disk.ts";
import { createRandom } from "../os/random.ts";
import type { Reserve } from "../../core/reserve.ts";
import type { Logger } from "../telemetry/logger.ts";
import { EventCounts } from "./metrics/event_counts.ts";

export interface Host {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly events: EventCounts;
  /** The first call counts: the agent stops with this cause. */
  readonly fail: (cause: unknown) => void;
}

export function createHost(
  logger: Logger,
  fail: (cause: unknown) => void,
  reserve?: Reserve,
): Host {
  const clock = createClock();
  return {
    clock,
    scheduler: new CoalescingScheduler(clock, createScheduler()),
    random: createRandom(),
    disk: createDisk(reserve),
    logger,
    events: new EventCounts(),
    fail,
  };
}
