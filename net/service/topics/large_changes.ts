/**
 * Runs changes to large topics one at a time. A replica applies a command to all
 * partitions in one turn of the event loop, so several such commands that commit
 * together could delay its heartbeats long enough to cause an election.
 */
import { ProglogError } from "../../../core/errors.ts";
import { throwIfAbandoned } from "../requests/abandoned_calls.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";

/** The number of partitions up to which changes run concurrently. */
const SMALL_PARTITION_COUNT_MAX = 256;
/** Maximum number of large changes that run or wait. */
const PENDING_MAX = 256;

/** A request that changes a topic, with the new number of partitions if it sets one. */
interface Change {
  readonly name: string;
  readonly partitionCount?: number;
}

type Execute<Request, Response> = (
  raftGroup: RaftGroup,
  call: Call,
  request: Request,
) => Promise<Response>;

/** The queue of the changes to large topics. */
export class LargeChanges {
  #last: Promise<unknown> = Promise.resolve();
  #pendingCount = 0;

  /** Returns a function like `execute` that waits its turn if the topic is large. */
  serialize<Request extends Change, Response>(
    execute: Execute<Request, Response>,
  ): Execute<Request, Response> {
    return (raftGroup, call, request) => {
      const count = request.partitionCount ??
        raftGroup.replica.topics.find(request.name)?.logIds.length ?? 0;
      return count <= SMALL_PARTITION_COUNT_MAX
        ? execute(raftGroup, call, request)
        : this.#enqueue(() => {
          throwIfAbandoned(call);
          return execute(raftGroup, call, request);
        });
    };
  }

  async #enqueue<Response>(run: () => Promise<Response>): Promise<Response> {
    if (this.#pendingCount === PENDING_MAX) {
      throw new ProglogError(
        "overloaded",
        `Cannot change the topic now: ${PENDING_MAX} changes to large topics are pending`,
        { outcome: "not_done" },
      );
    }
    this.#pendingCount += 1;
    const result = this.#last.then(run);
    this.#last = Promise.allSettled([result]);
    try {
      return await result;
    } finally {
      this.#pendingCount -= 1;
    }
  }
}
