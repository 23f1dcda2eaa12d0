/** Permission checks for operations that accept any of several permissions on a log. */
import type { Action } from "../../../core/actions.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Guard } from "../access/guard.ts";
import type { Caller } from "../types.ts";
import { maySeeSettings } from "../access/rules/indirect_access.ts";
import { isStateLabel, type LogInfo } from "./log_info.ts";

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

/** Removes the settings that a caller may not see, except those that define the kind of log. */
export function redactLog(guard: Guard, caller: Caller, log: LogInfo): LogInfo {
  if (maySeeSettings(guard, caller, log.name)) return log;
  const { labels = {}, compaction } = log.settings ?? {};
  const settings = {
    labels: Object.fromEntries(
      Object.entries(labels).filter(([key]) => isStateLabel(key)),
    ),
    compaction: compaction && { enabled: compaction.enabled },
  };
  return { ...log, settings, hasHiddenSettings: true };
}

/** Removes the configuration of a topic unless a caller may see it. */
export function redactTopic<Info extends { readonly name: string }>(
  guard: Guard,
  caller: Caller,
  topic: Info,
): Info {
  return maySeeSettings(guard, caller, topic.name)
    ? topic
    : { ...topic, configs: {} };
}
