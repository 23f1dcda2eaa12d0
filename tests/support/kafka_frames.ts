/** Reads whole messages from a `FrameReader`. */
import type { FrameReader } from "../../net/protocol/kafka/frame.ts";

/** Takes the next message, or returns undefined if it is incomplete. */
export function takeMessage(reader: FrameReader): Uint8Array | undefined {
  const next = reader.peekPartial(Infinity);
  const isComplete = next && next.received.length === next.sizeBytes;
  return isComplete ? reader.take(next.received) : undefined;
}
