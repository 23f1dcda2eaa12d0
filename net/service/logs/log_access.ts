/** Permission checks for operations that accept any of several permissions on a log. */
import type { Action } from "../../../core/actions.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Guard } from "../guard.ts";
import type { Caller } from "../types.ts";

/** The permission that lets a caller see that a log exists. */
export const VIEW_ACTIONS: readonly Action[] = ["describe"];

/**
 * Throws `permission_denied` unless the caller has at least one of the
 * permissions. The error names the first one.
 */
export function authorizeAny(
  guard: Guard,
  caller: Caller,
  { log, actions }: {
    readonly log: string;
    readonly actions: readonly Action[];
  },
): void {
  let firstDenial: unknown;
  for (const action of actions) {
    try {
      return guard.authorize(caller, log, action);
    } catch (error) {
      if (!isProglogError(error, "permission_denied")) throw error;
      firstDenial ??= error;
    }
  }
  throw firstDenial;
}

/** Reports whether the caller has one of the permissions on a log. */
export function isPermitted(
  ...args: Parameters<typeof authorizeAny>
): boolean {
  try {
    authorizeAny(...args);
    return true;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return false;
    throw error;
  }
}
