/** The settings of one run with the consumer protocol (KIP-848). */
import { SeededRandom } from "../../world/random.ts";
import { drawOptions, type GroupSimOptions } from "../options.ts";

export const TOPICS: readonly string[] = ["a", "b", "c"];
export const FAULT_PERIOD_MS = 20_000;
/** The longest pause of a process, or delay of a revocation. */
export const FAULT_MAX_MS = 7_000;
/** A timeout that outlasts all faults together. */
const STRICT_TIMEOUT_MS = 32_000;

/** The settings that a seed draws. */
export interface ProtocolSimOptions extends GroupSimOptions {
  /** Whether no running process can time out, so that ownership must never overlap. */
  readonly isStrict: boolean;
  /** The probability that a new process uses the classic protocol. */
  readonly classicProbability: number;
  readonly assignor: "uniform" | "range";
  readonly hasEqualSubscriptions: boolean;
  /** Whether the consumers subscribe to a pattern whose matches outgrow the group. */
  readonly hasPattern: boolean;
}

/** Returns the settings of a seed. */
export function drawProtocolOptions(seed: number): ProtocolSimOptions {
  const random = new SeededRandom(seed ^ 0x848);
  const isStrict = random.chance(0.5);
  const options = {
    ...drawOptions(seed),
    sessionTimeoutMs: isStrict ? STRICT_TIMEOUT_MS : 4_000,
    rebalanceTimeoutMs: isStrict ? STRICT_TIMEOUT_MS : 3_000,
    isStrict,
    classicProbability: random.pick([0, 0, 0.4, 0.7]),
    assignor: random.chance(0.7) ? "uniform" : "range",
    hasEqualSubscriptions: random.chance(0.5),
  } as const;
  const hasPattern = options.hasEqualSubscriptions && random.chance(0.5);
  return { ...options, hasPattern };
}
