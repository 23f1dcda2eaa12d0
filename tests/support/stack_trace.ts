/** Captures stack traces, also in a batch of simulator seeds, which disables them. */

const STACK_FRAMES_MAX = 60;

/** Returns the error that `create` returns, with a deep stack trace. */
export function withStackTrace<E extends Error>(create: () => E): E {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_FRAMES_MAX;
  const error = create();
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}
