/**
 * The bounded send queue of one peer connection. It holds messages as frames
 * without copying their bytes, and lets urgent frames such as pings overtake
 * them.
 */
import { splitIntoFrames } from "./peer_frame.ts";
import { MESSAGE_MAX_BYTES } from "./link_limits.ts";

/**
 * Whether a message was queued or dropped. A message is never partly queued.
 */
export type SendOutcome = "queued" | "dropped";

/**
 * Maximum size of a batch of small buffers. A larger buffer is returned alone,
 * so that it is not copied.
 */
const BATCH_MAX_BYTES = 64 * 1024;

/** Queues the frames for one connection. */
export class FrameQueue {
  readonly #queuedMaxBytes: number;
  /** The queued frames, each as a list of buffers. */
  #frames: Uint8Array[][] = [];
  /** The index in `#frames` of the next frame to send. */
  #frameIndex = 0;
  /** The index of the next buffer to send within the frame at `#frameIndex`. */
  #pieceIndex = 0;
  #urgentFrames: Uint8Array[] = [];
  #queuedBytes = 0;

  constructor(options: { queuedMaxBytes: number }) {
    this.#queuedMaxBytes = options.queuedMaxBytes;
  }

  /** The size of the queued frames, including their headers. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /**
   * Queues one message, or drops it if it does not fit. `pieces` must not
   * change until they are written.
   */
  push(pieces: readonly Uint8Array[]): SendOutcome {
    const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (
      sizeBytes > MESSAGE_MAX_BYTES ||
      this.#queuedBytes + sizeBytes > this.#queuedMaxBytes
    ) return "dropped";
    for (const frame of splitIntoFrames(pieces)) {
      this.#frames.push(frame);
      for (const piece of frame) this.#queuedBytes += piece.length;
    }
    return "queued";
  }

  /**
   * Queues an encoded frame to be sent at the next frame boundary, ahead of all
   * messages.
   */
  pushUrgent(frame: Uint8Array): void {
    this.#urgentFrames.push(frame);
    this.#queuedBytes += frame.length;
  }

  /**
   * Removes and returns the next batch: several small buffers, or one of up to
   * 256 KiB.
   */
  take(): Uint8Array[] {
    const taken: Uint8Array[] = [];
    let takenBytes = 0;
    for (let next = this.#peek(); next !== undefined; next = this.#peek()) {
      const exceedsBatch = next.length > BATCH_MAX_BYTES - takenBytes;
      if (exceedsBatch && taken.length > 0) break;
      this.#advance(next);
      taken.push(next);
      takenBytes += next.length;
      if (exceedsBatch) break;
    }
    return taken;
  }

  /** Discards everything, including the rest of a partly written frame. */
  clear(): void {
    this.#frames = [];
    this.#frameIndex = 0;
    this.#pieceIndex = 0;
    this.#urgentFrames = [];
    this.#queuedBytes = 0;
  }

  #peek(): Uint8Array | undefined {
    if (this.#pieceIndex === 0 && this.#urgentFrames.length > 0) {
      return this.#urgentFrames[0];
    }
    return this.#frames[this.#frameIndex]?.[this.#pieceIndex];
  }

  #advance(piece: Uint8Array): void {
    this.#queuedBytes -= piece.length;
    if (piece === this.#urgentFrames[0]) {
      this.#urgentFrames.shift();
      return;
    }
    this.#pieceIndex += 1;
    if (this.#pieceIndex < (this.#frames[this.#frameIndex]?.length ?? 0)) {
      return;
    }
    this.#pieceIndex = 0;
    this.#frameIndex += 1;
    if (this.#frameIndex < 64 && this.#frameIndex < this.#frames.length) return;
    this.#frames.splice(0, this.#frameIndex);
    this.#frameIndex = 0;
  }
}
