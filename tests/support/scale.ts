/**
 * The size of tests that repeat a fault or run a load. It is small by default,
 * and full if `TEST_FULL_SIZE` is set, as it is in a soak.
 */

/** Returns the value for the size of this run. */
export function scale<T>({ small, full }: { small: T; full: T }): T {
  return Deno.env.get("TEST_FULL_SIZE") ? full : small;
}
