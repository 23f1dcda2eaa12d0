/**
 * The seeds of the simulators. The tier "test" runs fixed seeds, so that a commit
 * fails only for its own reasons. `sim:fresh` and a soak run new ones.
 */

/** The seeds of a simulator. */
export interface SimulatorPlan {
  readonly name: string;
  /** The number of consecutive seeds in the tier "test". */
  readonly testSeeds: number;
  /** The fresh seeds that have failed. The tier "ci" runs them. */
  readonly regressionSeeds: readonly number[];
  /** The number of seeds in a soak. */
  readonly soakSeeds: number;
  /** The number of fresh seeds in one step. */
  readonly batchSeeds: number;
}

/**
 * The first of the consecutive seeds of the tier "test". The node simulator runs
 * some of its workloads only above seed 100.
 */
export const FIRST_FIXED_SEED = 1_001;

/** The simulators, with the slowest first. */
export const SIMULATORS: readonly SimulatorPlan[] = [
  {
    name: "node",
    testSeeds: 3,
    regressionSeeds: [
      539748532,
      33328933,
      33329381,
      33330090,
      33330442,
      1692979870,
      1692980086,
      2031205868,
    ],
    soakSeeds: 3_000,
    batchSeeds: 100,
  },
  {
    name: "replica",
    testSeeds: 4,
    regressionSeeds: [33329692],
    soakSeeds: 2_000,
    batchSeeds: 200,
  },
  {
    name: "raft",
    testSeeds: 40,
    regressionSeeds: [],
    soakSeeds: 5_000,
    batchSeeds: 1_000,
  },
  {
    name: "groups",
    testSeeds: 40,
    regressionSeeds: [
      7778228,
      33329926,
      33334410,
      33334757,
      33335918,
      33336261,
    ],
    soakSeeds: 10_000,
    batchSeeds: 5_000,
  },
];
