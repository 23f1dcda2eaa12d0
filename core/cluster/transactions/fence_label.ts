/**
 * The replicated state of the recovery fence, which fences every transactional ID
 * after history may have been lost. Any code that gives up history requests the
 * fence, and the leader carries it out (net/service/kafka/transactions/recovery_fence.ts).
 *
 * The state is a label of the default log. Its value
 * is "requested", or "TERM:MILLISECONDS" after a fence. The format is permanent.
 */
import { ProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID } from "../../ids.ts";
import { createLabelCommand } from "../features/feature_state.ts";
import type { Logs } from "../logs/logs.ts";
import type { Command, CommandResult } from "../replicated_state.ts";
import { LOG_SETTINGS } from "../logs/setting_table.ts";

const LABEL = LOG_SETTINGS.recoveryFence.label;
const REQUESTED = "requested";

/** A fence that has been carried out. */
export interface CompletedFence {
  /** The term of the last forced election that the fence covers, or 0. */
  readonly forcedTerm: number;
  /** The time before which all fenced producer IDs were issued, in whole seconds. */
  readonly issuedBeforeMs: number;
}

const NO_FENCE: CompletedFence = { forcedTerm: 0, issuedBeforeMs: 0 };

/** Returns the last fence, or "requested" if another is due. Without one, its fields are 0. */
export function readFence(logs: Logs): CompletedFence | typeof REQUESTED {
  const value = logs.settings(DEFAULT_LOG_ID)?.labels.get(LABEL);
  if (value === undefined) return NO_FENCE;
  const match = /^(\d+):(\d+)$/.exec(value);
  return match === null
    ? REQUESTED
    : { forcedTerm: Number(match[1]), issuedBeforeMs: Number(match[2]) };
}

/** Returns the command that requests a fence. */
export function createFenceRequest(): Command {
  return createLabelCommand(LABEL, REQUESTED);
}

/** Requests a fence on the leader. Rejects if the command fails. */
export async function proposeFence(
  leader: { execute(command: Command): Promise<CommandResult> },
): Promise<void> {
  const result = await leader.execute(createFenceRequest());
  if (result.ok) return;
  throw new ProglogError(
    result.reason,
    `Cannot fence the transactional IDs: ${result.message}`,
  );
}

/** Returns the command that records a completed fence. */
export function createFenceCompletion(
  { forcedTerm, issuedBeforeMs }: CompletedFence,
): Command {
  return createLabelCommand(LABEL, `${forcedTerm}:${issuedBeforeMs}`);
}

/** Requests a fence in a state that is being rebuilt without lost entries. */
export function requestFence(logs: Logs): void {
  logs.relabel(DEFAULT_LOG_ID, new Map([[LABEL, REQUESTED]]));
}
