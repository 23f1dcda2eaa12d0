/**
 * The seed of all randomized tests. It is a constant, so a commit always runs the
 * same inputs. The environment variable `TEST_SEED` overrides it.
 */
const DEFAULT_SEED = 1;

/** The seed of this run, an integer from 0 to 2^31 - 1. */
export const SEED = parseSeed(Deno.env.get("TEST_SEED"));

/** The line that a failed randomized test adds to its error. */
export const REPLAY_HINT =
  `To replay, run the test again with TEST_SEED=${SEED}`;

/** Runs a randomized test and adds the replay hint to any error that it throws. */
export async function withReplayHint(test: () => unknown): Promise<void> {
  try {
    await test();
  } catch (cause) {
    throw new Error(REPLAY_HINT, { cause });
  }
}

function parseSeed(text: string | undefined): number {
  if (text === undefined || text === "") return DEFAULT_SEED;
  if (/^\d+$/.test(text) && Number(text) < 2 ** 31) return Number(text);
  throw new Error(
    `Invalid TEST_SEED "${text}": expected an integer from 0 to ${2 ** 31 - 1}`,
  );
}
