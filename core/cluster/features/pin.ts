/**
 * The pin, an upper limit that an operator sets on the feature level. An agent whose
 * release needs a higher level does not start, so a pin prevents an accidental upgrade.
 * It is stored in the replicated state, or is the flag --feature-level-pin of an agent.
 */
import { ProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID } from "../../ids.ts";
import { tryDecodeLogCommand } from "../logs/log_commands.ts";
import { LOG_SETTINGS } from "../logs/setting_table.ts";
import type { Command } from "../replicated_state.ts";
import { parseLevel } from "./feature_levels.ts";

/** The pin that is in force. */
export interface Pin {
  readonly level: number;
  /** The sorted names of the members whose flag sets this level. */
  readonly pinnedBy: readonly string[];
}

/** A member, and the value of its flag if it has one. */
export interface MemberPin {
  readonly name: string;
  readonly pinnedLevel: number | undefined;
}

/** Returns the lowest of the stored pin and the members' flags, if there is any. */
export function findPin(
  stored: number | undefined,
  members: readonly MemberPin[],
): Pin | undefined {
  const level = Math.min(
    stored ?? Infinity,
    ...members.map(({ pinnedLevel = Infinity }) => pinnedLevel),
  );
  if (level === Infinity) return undefined;
  const pinnedBy = members.filter(({ pinnedLevel }) => pinnedLevel === level)
    .map(({ name }) => name).sort();
  return { level, pinnedBy };
}

/** Returns the words that follow "pinned at N" if flags set the pin, or "". */
export function formatPinSource({ pinnedBy }: Pick<Pin, "pinnedBy">): string {
  return pinnedBy.length === 0
    ? ""
    : ` by --feature-level-pin on ${pinnedBy.join(", ")}`;
}

/** Returns an error unless `pin` is the one level at which the leader writes. */
export function checkPin(
  pin: number,
  supportedLevel: number,
): ProglogError | undefined {
  if (pin === supportedLevel) return undefined;
  return new ProglogError(
    "invalid_argument",
    `Cannot pin the feature level at ${pin}: the leader's release runs only at level ${supportedLevel}`,
    { details: { kind: "feature_pin_range" } },
  );
}

/** Returns an error if the flags of `members` would keep the level pinned. */
export function checkUnpin(
  members: readonly MemberPin[],
): ProglogError | undefined {
  const names = members.filter(({ pinnedLevel }) => pinnedLevel !== undefined)
    .map(({ name }) => name).sort();
  if (names.length === 0) return undefined;
  const verb = names.length === 1 ? "runs" : "run";
  return new ProglogError(
    "invalid_argument",
    `Cannot unpin the feature level: ${
      names.join(", ")
    } ${verb} with --feature-level-pin`,
    { details: { kind: "feature_pin_flag" } },
  );
}

/** Reports whether a command sets or removes the stored pin. */
export function isPinCommand(command: Command): boolean {
  return findPinLabel(command) !== undefined;
}

/** Returns the pin that a pin command stores, or undefined if it removes the pin. */
export function decodePinCommand(command: Command): number | undefined {
  return parseLevel(findPinLabel(command));
}

function findPinLabel(command: Command): string | undefined {
  const decoded = tryDecodeLogCommand(command);
  return decoded?.kind === "alter" && decoded.id === DEFAULT_LOG_ID
    ? decoded.change.labels?.get(LOG_SETTINGS.featureLevelPin.label)
    : undefined;
}
