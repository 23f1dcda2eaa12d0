/**
 * Checks that a reader still has access to its log. While a stream is open, the
 * log may be renamed or deleted, and the reader may lose its permission.
 */
import { ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import { logNameBarrier } from "./barriers.ts";
import { isVisible, possiblyHiddenLogError } from "./logs/log_lookup.ts";
import type { Call, Caller } from "./types.ts";
import type { RaftGroup } from "./raft_group.ts";

/**
 * The access of one stream to one log. It is cheap to check before each batch,
 * because the rules are consulted again only after `RequestPlan.generation` has changed.
 */
export class ReadAccess {
  readonly #raftGroup: RaftGroup;
  readonly #name: string;
  readonly #call: Call;
  /**
   * The ID of the log. Undefined until this node has applied the log's
   * creation.
   */
  #logId: number | undefined;
  /**
   * The generation at the last check. The first check always consults the rules,
   * because they may have changed while the call waited at a read barrier.
   */
  #generation: number | undefined;

  /** @param name A log that the caller was authorized to read. */
  constructor(raftGroup: RaftGroup, name: string, call: Call) {
    this.#raftGroup = raftGroup;
    this.#name = name;
    this.#call = call;
    this.#logId = raftGroup.replica.logs.findId(name);
  }

  /**
   * Throws `permission_denied` or `unauthenticated` if the caller has lost
   * access, and `not_found` if the log was renamed or deleted.
   */
  check(): void {
    const { generation } = this.#raftGroup.plan;
    if (generation === this.#generation) return;
    const { guard, replica } = this.#raftGroup;
    const caller = this.#call.peer;
    guard.authorize(caller, this.#name, "consume");
    this.#logId ??= replica.logs.findId(this.#name);
    checkLogId(this.#raftGroup, { name: this.#name, id: this.#logId }, caller);
    this.#generation = generation;
  }

  /**
   * Calls `onDenied` if the caller loses its permission, even while the stream is
   * idle. Returns a function that stops the watch.
   */
  watch(onDenied: (error: ProglogError) => void): () => void {
    const { accessWatcher, guard } = this.#raftGroup;
    const { peer } = this.#call;
    const authorize = (): void => guard.authorize(peer, this.#name, "consume");
    return accessWatcher.watch(peer, { authorize, onDenied });
  }
}

/**
 * The name by which a caller refers to a log, and the ID that the log must
 * have, if any.
 */
export interface ExpectedLog {
  readonly name: string;
  readonly id: number | undefined;
}

/** Throws `not_found` if the expected log was renamed or deleted. */
export function checkLogId(
  { replica, guard }: RaftGroup,
  { name, id }: ExpectedLog,
  caller: Caller,
): void {
  if (id === undefined || replica.logs.findId(name) === id) return;
  const newName = replica.logs.get(id as LogId)?.name;
  const reason = newName === undefined ? "deleted" : "renamed";
  const mayRevealNewName = newName !== undefined &&
    isVisible(guard, newName, caller);
  throw new ProglogError(
    "not_found",
    `The topic "${name}" was ${reason}${
      mayRevealNewName ? ` to "${newName}"` : ""
    }`,
    { details: { kind: "unknown_log", log: name, reason } },
  );
}

/** Like `checkLogId`, on a node that may not have applied the log's creation yet. */
export async function confirmLogId(
  raftGroup: RaftGroup,
  expected: ExpectedLog,
  { peer, signal }: Pick<Call, "peer" | "signal">,
): Promise<void> {
  if (raftGroup.replica.logs.findId(expected.name) === expected.id) return;
  await logNameBarrier(raftGroup, signal);
  if (raftGroup.replica.isSkippingCommands) {
    throw possiblyHiddenLogError(expected.name);
  }
  checkLogId(raftGroup, expected, peer);
}
