/** Checks that a snapshot taken in steps is exactly the state at its index. */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { fail } from "./fail.ts";

/**
 * Compares every checkpoint and backup of a replica with its applied state, encoded
 * in one step at the same index. It calls `onOverlap` if entries were applied meanwhile.
 */
export function checkSnapshots(replica: Replica, onOverlap?: () => void): void {
  const { capture, sections } = replica;
  const take = capture.take.bind(capture);
  capture.take = async (observe) => {
    let expected = { index: -1, bytes: new Uint8Array(0) };
    const captured = await take(() => {
      const index = replica.status().appliedIndex;
      expected = { index, bytes: sections.encode() };
      return observe();
    });
    const { lastIncluded: { index }, sections: bytes } = captured.state;
    if (index !== expected.index || !equalBytes(bytes, expected.bytes)) {
      fail(
        `Snapshots: ${replica.nodeId} has not captured its state at ${index}`,
      );
    }
    if (replica.status().appliedIndex > index) onOverlap?.();
    return captured;
  };
}
