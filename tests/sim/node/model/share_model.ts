/** The model of a share group on one partition. It knows only what members sent and were told. */
import { fail } from "../../world/fail.ts";

/** Checks the deliveries of records against their locks and acknowledgements. */
export class ShareModel {
  /** The offsets of the records whose appends were acknowledged. */
  readonly produced = new Set();
  /** The offsets for which a member has sent an acceptance. */
  readonly accepted = new Set();
  /** The last time at which a member got no answer, and so may have missed a delivery. */
  unansweredMs = -Infinity;
  /** The time at which the acceptance or rejection of each offset was confirmed. */
  readonly #confirmedMs = new Map();
  /** The deliveries of each offset. */
  readonly #deliveries = new Map();

  /**
   * Records a delivery. It has the times `sentMs` and `receivedMs` of its fetch, and
   * `lockedUntilMs`, which its member sets to 0 when it acknowledges or loses the record.
   */
  deliver(delivery) {
    const { offset, member, count, sentMs } = delivery;
    if (sentMs > (this.#confirmedMs.get(offset) ?? Infinity)) {
      fail(
        `Share group: ${member} got offset ${offset} after its confirmation`,
      );
    }
    const earlier = this.#deliveries.get(offset) ?? [];
    this.#deliveries.set(offset, [...earlier, delivery]);
    // A new leader or queue forgets the locks, but then repeats the delivery count.
    const [holder, ...others] = earlier.filter((it) => it.count >= count - 1);
    const isLocked = holder !== undefined && others.length === 0 &&
      holder.count < count && holder.lockedUntilMs > delivery.receivedMs &&
      this.unansweredMs < holder.sentMs;
    if (isLocked) holder.rival = member;
  }

  /** Checks a delivery whose session has proved to be still open. */
  checkExclusive({ offset, member, rival }) {
    if (rival === undefined) return;
    fail(
      `Share group: ${rival} got offset ${offset} within the lock of ${member}`,
    );
  }

  /** Records the confirmation of an acceptance or a rejection. */
  confirm(offset, nowMs) {
    if (!this.#confirmedMs.has(offset)) this.#confirmedMs.set(offset, nowMs);
  }

  /** Checks a queue without open jobs, given the offsets that have dead letters. */
  checkFinished(deadOffsets) {
    for (const offset of this.produced) {
      if (this.accepted.has(offset) || deadOffsets.has(offset)) continue;
      fail(`Share group: offset ${offset} is neither accepted nor dead`);
    }
  }
}
