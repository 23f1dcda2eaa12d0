/**
 * Extends the permissions on a topic's name to the logs of its partitions.
 *
 * A node may not have applied the creation of a partition yet, so the guard treats
 * an unknown log that is named like a partition as one. That decision is
 * provisional, because the log may turn out to be unrelated to the topic. An
 * operation that waits before it finds its log must therefore authorize again,
 * as `findLog` and `runOnLeader` do.
 */
import type { Action, ResourcePolicy } from "../../core/actions.ts";
import { isProglogError } from "../../core/errors.ts";
import type { Guard } from "./guard.ts";
import type { GroupReplica } from "./replica.ts";
import type { Caller } from "./types.ts";

const SLASH = 0x2f;
const ZERO = 0x30;
const NINE = 0x39;

/**
 * A `Guard` that permits an action on a partition if another guard permits it on
 * the topic or on the partition's own log. "create" is not extended: partitions
 * are created only through their topic.
 */
export class TopicGuard implements Guard {
  readonly #guard: Guard;
  readonly #replica: Pick<GroupReplica, "logs" | "topics">;
  readonly #credentials: Pick<Guard, "generation"> | undefined;

  constructor(
    guard: Guard,
    replica: Pick<GroupReplica, "logs" | "topics">,
    credentials?: Pick<Guard, "generation">,
  ) {
    this.#credentials = credentials;
    this.#guard = guard;
    this.#replica = replica;
  }

  get generation(): number {
    return this.#guard.generation + (this.#credentials?.generation ?? 0);
  }

  get resources(): ResourcePolicy | undefined {
    return this.#guard.resources;
  }

  authorizeSubject(caller: Caller): void {
    this.#guard.authorizeSubject?.(caller);
  }

  authorize(caller: Caller, object: string, action: Action): void {
    const topic = action === "create" ? undefined : this.#findTopic(object);
    try {
      if (topic !== undefined) {
        return this.#guard.authorize(caller, topic, action);
      }
    } catch (error) {
      if (!isProglogError(error, "permission_denied")) throw error;
    }
    this.#guard.authorize(caller, object, action);
  }

  /** Returns the topic whose permissions cover a log that has another name. */
  #findTopic(log: string): string | undefined {
    if (!hasPartitionName(log)) return undefined;
    const { logs, topics } = this.#replica;
    const id = logs.findId(log);
    if (id === undefined) return log.slice(0, log.lastIndexOf("/"));
    const found = topics.findByLog(id);
    return found?.partition ? found.topic.name : undefined;
  }
}

/**
 * Reports whether a log is named like a partition after the first, "TOPIC/N". Only for such a
 * log does a permission depend on the replicated state.
 */
export function hasPartitionName(log: string): boolean {
  // Every append calls this, and a regular expression is several times slower.
  let at = log.length - 1;
  while (at > 0 && isDigit(log.charCodeAt(at))) at -= 1;
  return at > 0 && at < log.length - 1 && log.charCodeAt(at) === SLASH &&
    log.charCodeAt(at + 1) !== ZERO;
}

function isDigit(code: number): boolean {
  return code >= ZERO && code <= NINE;
}
