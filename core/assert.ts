/**
 * Assertions that detect bugs in proglog. They stay enabled in production: a
 * process with a violated invariant must exit before it writes anything else.
 */

/** Throws an `AssertionError` if `condition` is false. */
export function assert(
  condition: unknown,
  message: string,
): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * Throws an `AssertionError`. Hot paths use `if (...) failAssertion(...)`
 * instead of `assert` so that an interpolated message is built only on failure.
 */
export function failAssertion(message: string): never {
  throw new AssertionError(message);
}

/**
 * Marks the default case of an exhaustive `switch`. It fails to compile if a
 * case is missing.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable case: ${JSON.stringify(value)}`);
}

/** Signals a bug in proglog, as opposed to bad input or an I/O failure. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}
