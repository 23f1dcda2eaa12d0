/** Decides the result of an atomic write whose idempotency key was used before. */
import type { AtomicResult, IdempotencyKey } from "./commands.ts";

/** The targets and the result of the write that has used a key. */
export interface KeyUse extends Pick<IdempotencyKey, "targets"> {
  readonly offsets: readonly number[];
  readonly partitions?: readonly number[] | undefined;
}

/** Returns the result of a request whose key was used before. */
export function toRepeatResult(use: KeyUse, key: IdempotencyKey): AtomicResult {
  return use.targets === key.targets
    ? { kind: "duplicate", offsets: use.offsets, partitions: use.partitions }
    : { kind: "key_reused" };
}
