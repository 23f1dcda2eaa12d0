/**
 * What the leader keeps of its readers, beside the replicated state: commits that
 * are to be written, who waits for a lease, and which worker has which job.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import { LeaderQueues } from "../queues/leader_queues.ts";
import { TimeSlicer } from "../../../core/time_slicer.ts";
import { CommitQueue } from "./commit_queue.ts";
import { Leases } from "./leases.ts";

export class ConsumerState {
  readonly commits: CommitQueue;
  readonly leases: Leases;
  readonly queues: LeaderQueues;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly shifts: TimeSlicer;

  constructor(options: {
    readonly replica: GroupReplica;
    readonly log: (name: string) => ServedLog | undefined;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    readonly recordBytesMax?: number | undefined;
  }) {
    this.clock = options.clock;
    this.scheduler = options.scheduler;
    this.shifts = new TimeSlicer(options);
    this.commits = new CommitQueue(options);
    this.leases = new Leases({ ...options, commits: this.commits });
    this.queues = new LeaderQueues(options);
  }

  leaderChanged(): void {
    this.leases.leaderChanged();
    this.queues.leaderChanged();
  }

  close(): void {
    this.leases.close();
    this.queues.close();
    this.commits.close();
  }
}
