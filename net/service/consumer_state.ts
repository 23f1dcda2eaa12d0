/**
 * The leader's in-memory state about consumers: pending commits, cursor leases,
 * and the jobs that workers hold. None of it is replicated.
 */
import {
  LeaderQueues,
  type LeaderQueuesOptions,
} from "./queues/leader_queues.ts";
import { CommitQueue } from "./cursors/commit_queue.ts";
import { Leases } from "./cursors/leases.ts";

/** The consumer state of one Raft group. */
export class ConsumerState {
  readonly commits: CommitQueue;
  readonly leases: Leases;
  readonly queues: LeaderQueues;

  constructor(options: LeaderQueuesOptions) {
    this.commits = new CommitQueue(options);
    this.leases = new Leases({ ...options, commits: this.commits });
    this.queues = new LeaderQueues(options);
  }

  /** Must be called whenever this node may have gained or lost leadership. */
  leaderChanged(): void {
    this.leases.leaderChanged();
    this.queues.leaderChanged();
  }

  /** Ends all leases and queues, and cancels their timers. */
  close(): void {
    this.leases.close();
    this.queues.close();
    this.commits.close();
  }
}
