/** Extracts the errno name from the errors that Deno and Node throw. */

/**
 * The Linux error numbers that libuv, and therefore Node and Deno, have no name
 * for.
 */
const EXTRA_ERRNO_NAMES: Readonly<Record<number, string>> = {
  116: "ESTALE",
  122: "EDQUOT",
};

/**
 * Returns the errno name of a system error, such as "ENOENT", or "errno N" if
 * its number has no name. Returns "" for any other error.
 */
export function getSystemCode(cause: unknown): string {
  if (!(cause instanceof Error)) return "";
  const { code } = cause as { readonly code?: unknown };
  if (typeof code === "string" && code !== "UNKNOWN") return code;
  const errorNumber = getErrno(cause);
  return errorNumber === undefined
    ? ""
    : EXTRA_ERRNO_NAMES[errorNumber] ?? `errno ${errorNumber}`;
}

/**
 * Returns the error number. Node stores it negated in `errno`, and Deno appends
 * it to the message, as in "(os error 122)".
 */
function getErrno(error: Error): number | undefined {
  const { errno } = error as { readonly errno?: unknown };
  if (typeof errno === "number") return Math.abs(errno);
  const [, errorNumber] = /\(os error (\d+)\)$/.exec(error.message) ?? [];
  return errorNumber === undefined ? undefined : Number(errorNumber);
}
