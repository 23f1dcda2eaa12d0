/** Former names of public types, kept so that existing programs still compile. */
import type { CaOnlyTls } from "./credentials.ts";
import type { CursorPosition } from "./cursors.ts";
import type { JobRetryOptions } from "./job.ts";
import type {
  DrainOptions,
  DrainResult,
  RemoveNodeOptions,
  TrimOptions,
  TrimResult,
} from "./plan.ts";

/** @deprecated Use {@link CaOnlyTls} instead. */
export type AuthorityOnly = CaOnlyTls;

/** @deprecated Use {@link CursorPosition} instead. */
export type CursorPlace = CursorPosition;

/** @deprecated Use {@link DrainResult} instead. */
export type Drained = DrainResult;

/** @deprecated Use {@link DrainOptions} instead. */
export type Draining = DrainOptions;

/** @deprecated Use {@link RemoveNodeOptions} instead. */
export type Removal = RemoveNodeOptions;

/** @deprecated Use {@link JobRetryOptions} instead. */
export type RetryChoice = JobRetryOptions;

/** @deprecated Use {@link TrimResult} instead. */
export type Trimmed = TrimResult;

/** @deprecated Use {@link TrimOptions} instead. */
export type Trimming = TrimOptions;
