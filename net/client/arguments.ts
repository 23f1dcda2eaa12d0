/** Checks of arguments that several calls of the client share. */
import { ProglogError } from "../../core/errors.ts";

/**
 * Throws `invalid_argument` if a call has an argument, other than undefined, after those
 * in `names`. Such an argument may ask for a dry run, or follow the calling convention
 * of another library, in which the earlier arguments mean something else.
 * @internal
 */
export function checkArgumentCount(
  call: string,
  args: ArrayLike<unknown>,
  names: readonly string[],
): void {
  for (let index = names.length; index < args.length; index++) {
    if (args[index] === undefined) continue;
    const expected = names.length > 0 ? `(${names.join(", ")})` : "none";
    throw new ProglogError(
      "invalid_argument",
      `Too many arguments for ${call}: it takes ${expected}`,
    );
  }
}
