/**
 * Whether a stream may go on reading. It is asked before each batch, and asks
 * the policy again only when that, a token or the name of a log has changed.
 */
import { ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import { isVisible, maybeHiddenError, namesBarrier } from "./barriers.ts";
import type { Call, Caller } from "./types.ts";
import type { Group } from "./group.ts";

export class ReadAccess {
  readonly #group: Group;
  readonly #name: string;
  readonly #call: Call;
  /** Undefined while this node does not know a new log yet. */
  #logId: number | undefined;
  #generation: number;

  /** `name` is that of a log that the caller may read now. */
  constructor(group: Group, name: string, call: Call) {
    this.#group = group;
    this.#name = name;
    this.#call = call;
    this.#logId = group.replica.logs.findId(name);
    this.#generation = this.#now;
  }

  /** Throws `permission_denied`, `unauthenticated`, and `not_found` where the name is gone. */
  check(): void {
    const generation = this.#now;
    if (generation === this.#generation) return;
    const { guard, replica } = this.#group;
    const caller = this.#call.peer;
    guard.authorize(caller, this.#name, "consume");
    this.#logId ??= replica.logs.findId(this.#name);
    checkLogId(this.#group, { name: this.#name, id: this.#logId }, caller);
    this.#generation = generation;
  }

  get #now(): number {
    const { guard, replica } = this.#group;
    return guard.generation + replica.logs.nameChangeCount;
  }
}

/** The name by which a caller knows a log, and the ID that it expects there, if any. */
export interface ExpectedLog {
  readonly name: string;
  readonly id: number | undefined;
}

/** Throws `not_found` with the cause if the expected log no longer has its name. */
export function checkLogId(
  { replica, guard }: Group,
  { name, id }: ExpectedLog,
  caller: Caller,
): void {
  if (id === undefined || replica.logs.findId(name) === id) return;
  const newName = replica.logs.get(id as LogId)?.name;
  const reason = newName === undefined ? "deleted" : "renamed";
  const isShown = newName !== undefined && isVisible(guard, newName, caller);
  throw new ProglogError(
    "not_found",
    `The log "${name}" was ${reason}${isShown ? ` to "${newName}"` : ""}`,
    { details: { kind: "unknown_log", log: name, reason } },
  );
}

/** Like `checkLogId`, on a node that may not have applied the log's creation yet. */
export async function confirmLogId(
  group: Group,
  expected: ExpectedLog,
  { peer, signal }: Pick<Call, "peer" | "signal">,
): Promise<void> {
  if (group.replica.logs.findId(expected.name) === expected.id) return;
  await namesBarrier(group, signal);
  if (group.replica.isHeld) throw maybeHiddenError(expected.name);
  checkLogId(group, expected, peer);
}
