/**
 * Rejects the arguments that the methods of `JobQueue` would drop. They are the calling
 * conventions of other job queues, which mean something else without those arguments.
 */
import { ProglogError } from "../../core/errors.ts";

/**
 * Throws `invalid_argument` for the form (name, data, options) of BullMQ and pg-boss, in
 * which the name would become the data. It does so even if the options are undefined.
 * @internal
 */
export function checkAddArguments(call: string, args: IArguments): void {
  if (args.length <= 2) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot call ${call} with ${args.length} arguments: it takes (data, options). A job has no name, so put that in its data`,
  );
}

/**
 * Throws `invalid_argument` if a call has an argument after those in `names`. It accepts
 * undefined, and the index and the array that `Array.prototype.map` passes to a callback.
 * @internal
 */
export function checkExtraArguments(
  call: string,
  args: IArguments,
  names: readonly string[],
): void {
  const extras = Array.from(args).slice(names.length);
  if (isArrayCallback(args) || extras.every((extra) => extra === undefined)) {
    return;
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot call ${call} with ${args.length} arguments: it takes (${
      names.join(", ")
    })`,
  );
}

/**
 * Reports whether the arguments are those that `Array.prototype.map` passes to a callback.
 * @internal
 */
export function isArrayCallback(args: IArguments): boolean {
  return typeof args[1] === "number" && Array.isArray(args[2]);
}

/**
 * Throws `invalid_argument` for the argument `true`, with which Bull pauses or resumes only
 * the caller's worker. Other values are ignored, because the method may be a listener.
 * @internal
 */
export function checkNotLocal(call: string, args: IArguments): void {
  if (args[0] !== true) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot call ${call} with an argument: it applies to all workers. To stop one worker, close it`,
  );
}
