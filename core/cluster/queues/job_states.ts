/**
 * The life cycle of a job in one queue. Its identity is its offset in the queue's log.
 *
 * The replicated state knows three places. A job is _open_ in the first two:
 *
 * ```
 *            park                  done, canceled, deleted, dead
 *   stored <-------- active ----------------------------------> ended
 *      |    -------->                                             |
 *      |     return                                               |
 *      +<---------------------------------------------------------+
 *                           retry of a dead job
 * ```
 *
 * A new job is active on the _main line_: its record is in the queue's log, and its offset
 * is not in `finished`. Parking adds the offset to `finished` for good. A job that returns
 * is active through a row in `returned`, and its record stays in the store.
 *
 * Invariants:
 * 1. A job is in exactly one place, and one command moves it (queues.ts).
 * 2. Only an active job runs or ends. A stored job returns in the command that ends it.
 * 3. Only the retry of a dead job opens a job that has ended.
 * 4. If a key has a chain in the store, every job of that key that has been admitted is
 *    stored or returned, and the chain's guard is waiting or has a row in `returned`
 *    (net/service/queues/store/key_chains.ts).
 *
 * The leader's `JobDispatcher` divides the active jobs into the states below.
 */
import { assert } from "../../assert.ts";

/** The state of an active job, and what it waits for. */
export type JobState =
  /** The time of its first attempt. */
  | "delayed"
  /** The time of its next attempt. It keeps its place among the jobs of its key. */
  | "retrying"
  /** A check of whether earlier jobs of its key are in the store. */
  | "arriving"
  /** An earlier job of its key. */
  | "blocked"
  /** A worker of an earlier leader, which may be running it. */
  | "held"
  /** A worker. */
  | "ready"
  /** The result of its worker. */
  | "running"
  /** The commit of its outcome. Jobs also enter and leave the dispatcher in this state. */
  | "settling"
  /** The commit of the write that parks it. */
  | "moving";

const DUE: readonly JobState[] = ["blocked", "held", "ready"];

/** The states that may follow each state, besides "settling". */
const SUCCESSORS: Readonly<Record<JobState, readonly JobState[]>> = {
  delayed: [...DUE, "arriving", "moving"],
  retrying: [...DUE, "arriving", "moving"],
  arriving: [...DUE, "retrying", "moving"],
  blocked: ["held", "ready", "moving"],
  held: ["blocked", "ready"],
  ready: ["running", "blocked"],
  running: [],
  settling: [...DUE, "delayed", "retrying", "arriving", "running"],
  moving: ["arriving"],
};

/** Asserts that the life cycle allows a change of state. */
export function assertTransition(from: JobState, to: JobState): void {
  if (to === "settling" || SUCCESSORS[from].includes(to)) return;
  assert(false, `A job that is ${from} cannot become ${to}`);
}

/** Reports whether a write that is in flight will end a state. */
export function isPassing(state: JobState | undefined): boolean {
  return state === "settling" || state === "moving";
}
