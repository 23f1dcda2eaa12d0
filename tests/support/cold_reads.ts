/** Makes the reads of a log cold, for tests of the code that waits for them. */
import assert from "node:assert/strict";
import { type Cold, isCold } from "../../core/cold_read.ts";
import type { ServedLog } from "../../net/service/replica.ts";

/** Returns the result of a read, and fails if it is cold. */
export function assertWarm<T>(result: T | Cold): T {
  assert.ok(!isCold(result), "The read is cold");
  return result;
}

/**
 * Returns a view of a log that calls `intercept` before each read and each
 * search by time. If it returns a promise, the read is cold until that resolves.
 */
export function withColdReads(
  log: ServedLog,
  intercept: () => Promise<void> | undefined,
): ServedLog {
  return new Proxy(log, {
    get(target, name) {
      const member = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      if (name !== "read" && name !== "offsetAtTime") {
        return member.bind(target);
      }
      return (argument: unknown) => {
        const cold = intercept();
        return cold === undefined ? member.call(target, argument) : { cold };
      };
    },
  });
}
