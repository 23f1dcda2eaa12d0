/** Checks of arguments that several calls of the client share. */
import { ProglogError } from "../../core/errors.ts";

/**
 * Throws `invalid_argument` if a call has more arguments than `names`. Such an argument may
 * ask for a dry run, or follow the convention of another library, in which the earlier
 * ones mean something else. A call without parameters may be the callback of a promise,
 * and so accepts undefined.
 * @internal
 */
export function checkArgumentCount(
  call: string,
  args: ArrayLike<unknown>,
  names: readonly string[],
): void {
  if (args.length <= names.length) return;
  if (args.length === 1 && args[0] === undefined) return;
  const expected = names.length > 0 ? `(${names.join(", ")})` : "none";
  throw new ProglogError(
    "invalid_argument",
    `Too many arguments for ${call}: it takes ${expected}`,
  );
}
