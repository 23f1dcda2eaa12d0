/** The requests and responses that workers exchange with a queue, and their bounds. */
import {
  QUEUE_JOBS_PER_WORKER_MAX,
  QUEUE_LEASE_DEFAULT_MS,
  QUEUE_LEASE_MAX_MS,
  QUEUE_LEASE_MIN_MS,
} from "../../../../core/limits.ts";
import type { QueueOptions } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import type { Relayed } from "../../types.ts";
import type { AssignedJob, HeldJob, JobResult } from "../worker_link.ts";

/** The fields with which a worker joins a queue. */
interface JoinRequest {
  readonly options?: Plain<QueueOptions> | undefined;
  readonly worker: string;
  /** The requested lease duration, or 0 for the default. */
  readonly leaseMs: number;
  /** The jobs that the worker is still running. */
  readonly holding: readonly HeldJob[];
}

/** The first request of a work stream. */
export interface OpenWorkRequest extends JoinRequest {
  readonly capacity: number;
  /** The ID that the log must have, or 0 for any. */
  readonly logId: number;
  /** Whether the worker is reconnecting, so that a deleted queue is not recreated. */
  readonly isResuming: boolean;
}

/** A request of a work stream. Without results, it is a heartbeat. */
export interface WorkRequest {
  readonly open?: OpenWorkRequest | undefined;
  /** How many jobs the worker can hold from now on, if that has changed. */
  readonly capacity?: number | undefined;
  /**
   * The results of finished jobs. The getter throws `invalid_argument` if one
   * has an unknown outcome.
   */
  readonly results: readonly JobResult[];
}

/** A response of a work stream, or of a poll. */
export interface WorkerUpdate {
  readonly jobs?: readonly AssignedJob[];
  /** The jobs that the worker no longer holds. */
  readonly lost?: readonly number[];
  /** The jobs whose results are durable. */
  readonly settled?: readonly number[];
  /** The granted lease duration. */
  readonly leaseMs?: number;
  /** Set, with `logId`, in the first response of a stream. */
  readonly ready?: boolean;
  readonly logId?: number;
}

/**
 * A response that a worker receives from the leader, directly or through a
 * follower.
 */
export type WorkResponse = WorkerUpdate | Relayed;

/** A request to wait for jobs. */
export interface TakeJobsRequest extends JoinRequest {
  readonly count: number;
  readonly waitMs: number;
}

/** A request to report results and to extend leases. */
export interface SettleJobsRequest {
  readonly log: string;
  readonly queue: string;
  /** The name of the worker. Empty if the results come from an operator. */
  readonly worker: string;
  /**
   * The results of finished jobs. The getter throws `invalid_argument` if one
   * has an unknown outcome.
   */
  readonly results: readonly JobResult[];
  /**
   * The jobs whose leases to extend. If it is undefined, all of the worker's
   * leases are extended.
   */
  readonly holding?: readonly HeldJob[] | undefined;
}

/**
 * Clamps a requested lease duration to the allowed range. 0 selects the
 * default.
 */
export function clampLeaseMs(leaseMs: number): number {
  const requested = leaseMs || QUEUE_LEASE_DEFAULT_MS;
  return Math.min(Math.max(requested, QUEUE_LEASE_MIN_MS), QUEUE_LEASE_MAX_MS);
}

/** Clamps a requested capacity to the maximum. */
export function clampCapacity(count: number): number {
  return Math.min(count, QUEUE_JOBS_PER_WORKER_MAX);
}

/** Returns the size of the records in a response. */
export function responseBytes(response: WorkResponse): number {
  if ("relayed" in response) return response.relayed.length;
  return (response.jobs ?? []).reduce((sum, job) => sum + job.record.length, 0);
}
