/** The settings of one run of the consumer group simulator, and what its parts share. */
import type { EventQueue } from "../world/event_queue.ts";
import { SeededRandom } from "../world/random.ts";

export const GROUP_ID = "group";
export const PARTITION_COUNT = 12;
export const HEARTBEAT_INTERVAL_MS = 400;

/** The settings that a seed draws. */
export interface GroupSimOptions {
  readonly consumerCount: number;
  /** The number of consumers that are static members. */
  readonly staticCount: number;
  readonly rebalancing: "eager" | "cooperative";
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly lossProbability: number;
  readonly storeFailureProbability: number;
  readonly storeDelayMaxMs: number;
  readonly faultIntervalMaxMs: number;
}

/** The environment of a run. */
export interface World {
  readonly options: GroupSimOptions;
  readonly events: EventQueue;
  readonly random: SeededRandom;
  /** Whether messages are lost and stores fail. */
  hasFaults: boolean;
  /** Counts an event for coverage, and traces it. */
  note(eventName: string, details?: () => string): void;
}

/** Returns the settings of a seed. */
export function drawOptions(seed: number): GroupSimOptions {
  const random = new SeededRandom(seed).fork();
  const consumerCount = random.between({ from: 1, to: 6 });
  return {
    consumerCount,
    staticCount: random.pick([0, random.below(consumerCount), consumerCount]),
    rebalancing: random.pick(["eager", "cooperative"] as const),
    sessionTimeoutMs: random.pick([2_000, 4_000]),
    rebalanceTimeoutMs: random.pick([1_000, 3_000, 5_000]),
    lossProbability: random.pick([0, 0.02, 0.1]),
    storeFailureProbability: random.pick([0, 0.1, 0.3]),
    storeDelayMaxMs: random.pick([5, 100, 500]),
    faultIntervalMaxMs: random.pick([300, 1_500, 4_000]),
  };
}
