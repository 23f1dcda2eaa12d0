/** The types that the object stores share with each other and their users. */
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import type { ObjectStore } from "../../core/object_store.ts";

/** A method of `ObjectStore` that sends a request. */
export type StoreOperation = "put" | "get" | "list" | "delete";

/** The counters of one operation. */
export interface OperationStats {
  /** The number of calls, excluding retries. */
  requests: number;
  /** The number of additional attempts within those calls. */
  retries: number;
  /** The number of calls that failed, except with `not_found` or `already_exists`. */
  failures: number;
  /** The number of object bytes that successful calls transferred. */
  bytes: number;
}

/** The counters of a store, by operation. */
export type ObjectStoreStats = Readonly<Record<StoreOperation, OperationStats>>;

/**
 * The implementation behind an `ObjectStore`. Its keys are already validated,
 * and its errors state only the cause, to which the caller adds the archive and
 * the key. It is closed through `StoreContext.signal`.
 */
export type StoreBackend = Omit<ObjectStore, "close">;

/** The server-side encryption that uploads request. */
export interface S3Encryption {
  readonly algorithm: "AES256" | "aws:kms" | "aws:kms:dsse";
  /** The ID, alias or ARN of the KMS key. Defaults to the key that AWS manages. */
  readonly kmsKey?: string;
}

/** The settings with which one process accesses archives. They are not replicated. */
export interface StoreSettings {
  /** The time after which a stalled attempt fails. Defaults to 10 seconds. */
  readonly stallTimeoutMs?: number | undefined;
  /** Whether the credentials for S3 are those of the EC2 instance's role. */
  readonly usesInstanceRole?: boolean | undefined;
  /** If undefined, the bucket's default encryption applies. */
  readonly encryption?: S3Encryption | undefined;
  /** Replaces the fixed address of the credential agent of ECS. */
  readonly ecsAgentOrigin?: string | undefined;
}

/** The dependencies and settings of a `StoreBackend`. */
export interface StoreContext extends StoreSettings {
  readonly getEnv: (name: string) => string | undefined;
  readonly onWarning: (message: string) => void;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly stats: ObjectStoreStats;
  /** The time after which a request that makes no progress fails. */
  readonly stallTimeoutMs: number;
  /** Aborts when the store is closed. */
  readonly signal: AbortSignal;
}
