/**
 * Defines the services that all subsystems of an agent share, and creates them
 * for a real machine.
 */
import type { LevelVersion } from "../../core/cluster/features/feature_levels.ts";
import { CoalescingScheduler } from "../../core/timing/coalescing_scheduler.ts";
import type { Clock, Disk, Random, Scheduler } from "../../core/env.ts";
import { NodeBudget } from "../../core/node_budget.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { afterPoll, forcePoll } from "../os/poll.ts";
import { createDisk } from "../os/disk.ts";
import { createRandom } from "../os/random.ts";
import type { Reserve } from "../../core/disk/reserve.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import type { Logger } from "../telemetry/logger.ts";
import { EventCounts } from "./metrics/event_counts.ts";

/** The clock, timers, randomness, disk, logger, event counters and memory budget of a node. */
export interface Host {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  readonly random: Random;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly events: EventCounts;
  readonly nodeBudget: NodeBudget;
  /** Replaces the level and version of this release, so that the simulator can run another. */
  readonly supported?: LevelVersion;
  /**
   * Reports a fatal error. The agent stops with the cause from the first call.
   */
  readonly fail: (cause: unknown) => void;
}

/**
 * Returns a `Host` backed by the operating system. If `reserve` is given,
 * writes can use it when the disk is full.
 */
export function createHost(
  logger: Logger,
  fail: (cause: unknown) => void,
  reserve?: Reserve,
  nodeBudget: NodeBudget = new NodeBudget(),
): Host {
  const clock = createClock();
  const scheduler = new CoalescingScheduler(clock, {
    ...createScheduler(),
    afterPoll,
  });
  return {
    clock,
    scheduler,
    timeSlicer: new TimeSlicer({ clock, scheduler, forcePoll }),
    random: createRandom(),
    disk: createDisk(reserve),
    logger,
    events: new EventCounts(),
    nodeBudget,
    fail,
  };
}
