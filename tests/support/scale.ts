/**
 * The size of tests that repeat a fault, run a load or vary a case. It is small
 * by default, and full if `TEST_FULL_SIZE` is set, as it is in a soak. A test must
 * kill its mutants at the small size.
 */

/** Whether this run has the full size. A test that has no small size depends on it. */
export const IS_FULL_SIZE = Boolean(Deno.env.get("TEST_FULL_SIZE"));

/** Returns the value for the size of this run. */
export function scale<T>({ small, full }: { small: T; full: T }): T {
  return IS_FULL_SIZE ? full : small;
}
