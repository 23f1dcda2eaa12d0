/**
 * Whether a stream may go on reading. It is asked before each batch, and asks
 * the policy again only when that, a token or the name of a log has changed.
 */
import { ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import type { ServerCall } from "../protocol/grpc/types.ts";
import { isVisible, maybeHiddenError, namesBarrier } from "./barriers.ts";
import type { Caller } from "./guard.ts";
import type { Node } from "./node.ts";

export class ReadAccess {
  readonly #node: Node;
  readonly #name: string;
  readonly #call: ServerCall;
  /** Undefined while this node does not know a new log yet. */
  #logId: number | undefined;
  #generation: number;

  /** `name` is that of a log that the caller may read now. */
  constructor(node: Node, name: string, call: ServerCall) {
    this.#node = node;
    this.#name = name;
    this.#call = call;
    this.#logId = node.group?.logs.findId(name);
    this.#generation = this.#now;
  }

  /** Throws `permission_denied`, `unauthenticated`, and `not_found` where the name is gone. */
  check(): void {
    const generation = this.#now;
    if (generation === this.#generation) return;
    const { guard, group } = this.#node;
    const caller = this.#call.peer;
    guard.authorize(caller, this.#name, "consume");
    this.#logId ??= group?.logs.findId(this.#name);
    checkLogId(this.#node, { name: this.#name, id: this.#logId }, caller);
    this.#generation = generation;
  }

  get #now(): number {
    const { guard, group } = this.#node;
    return guard.generation + (group?.logs.nameChangeCount ?? 0);
  }
}

/** The name by which a caller knows a log, and the ID that it expects there, if any. */
export interface ExpectedLog {
  readonly name: string;
  readonly id: number | undefined;
}

/** Throws `not_found` with the cause if the expected log no longer has its name. */
export function checkLogId(
  { group, guard }: Node,
  { name, id }: ExpectedLog,
  caller: Caller,
): void {
  if (id === undefined || group.logs.findId(name) === id) return;
  const newName = group.logs.get(id as LogId)?.name;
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
  node: Node,
  expected: ExpectedLog,
  { peer, signal }: Pick<ServerCall, "peer" | "signal">,
): Promise<void> {
  if (node.group.logs.findId(expected.name) === expected.id) return;
  await namesBarrier(node, signal);
  if (node.group.isHeld) throw maybeHiddenError(expected.name);
  checkLogId(node, expected, peer);
}
