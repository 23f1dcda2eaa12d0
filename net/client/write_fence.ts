/**
 * Stamps the writes of a client, so that one with an unknown outcome cannot take effect
 * after a later one. net/service/requests/write_fences.ts explains the protocol.
 */
import { WRITE_FENCE } from "../../core/call_headers.ts";
import type { Random } from "../../core/env.ts";
import { outcomeOf, type ProglogError } from "../../core/errors.ts";
import {
  type FencePosition,
  findRequiredPosition,
  formatStamp,
} from "../write_fence.ts";

/** The methods that change nothing, or only take jobs or start a session. */
const READ_PATTERN =
  /\/(Consume|Describe|Explain|Fetch|Get|List|LogIn|TakeJobs)\w*$/;
/**
 * The methods that maintain the cluster or its storage. They replace no value of the
 * client, and may run for so long that later writes must not wait for them.
 */
const MAINTENANCE_PATTERN =
  /\.(Admin\/(?!Pin|Unpin)|Backups\/|Storage\/(?!Configure)|TopicRecords\/Trim)/;

/** Reports whether the requests of a method are stamped. By default they are. */
export function isFencedMethod(path: string): boolean {
  return !READ_PATTERN.test(path) && !MAINTENANCE_PATTERN.test(path);
}

/**
 * The stamp of an attempt.
 * @internal
 */
export interface Stamp extends FencePosition {
  readonly header: readonly [name: string, value: string];
}

/**
 * The fence of one client.
 * @internal
 */
export class WriteFence {
  readonly #random: Random;
  #clientId: string | undefined;
  #stamp: Stamp | undefined;
  /** The highest term that a list of servers has named. */
  #listedTerm = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /**
   * Returns the stamp for an attempt that starts now.
   *
   * @param listedTerm The leader's term according to the list of servers, or 0.
   */
  stamp(listedTerm: number): Stamp {
    const stamp = this.#stamp ??
      this.#move({ epoch: 0, term: 0, generation: 0 });
    if (listedTerm <= this.#listedTerm) return stamp;
    this.#listedTerm = listedTerm;
    if (listedTerm <= stamp.term) return stamp;
    return this.#move({ epoch: stamp.epoch, term: listedTerm, generation: 0 });
  }

  /**
   * Records the failure of an attempt. Returns true if the leader has refused only its
   * stamp, so that the write can be sent again at once.
   */
  recordFailure(sent: Stamp, failure: ProglogError): boolean {
    const isRefused = this.recordRefusal(failure);
    if (outcomeOf(failure) !== "unknown") {
      return isRefused && this.#stamp!.header[1] !== sent.header[1];
    }
    this.supersede(sent);
    return false;
  }

  /** Adopts the position that the leader requires, and reports whether `failure` names one. */
  recordRefusal(failure: ProglogError): boolean {
    const required = findRequiredPosition(failure);
    if (required === undefined) return false;
    const epoch = Math.max(this.#stamp!.epoch, required.epoch);
    this.#move({ ...required, epoch });
    return true;
  }

  /** Makes all later writes fence those with the stamp `sent`. */
  supersede(sent: Stamp): void {
    if (this.isSuperseded(sent)) return;
    this.#move({ ...this.#stamp!, epoch: sent.epoch + 1 });
  }

  /** Reports whether the epoch has risen since a stamp was issued. */
  isSuperseded(sent: Stamp): boolean {
    return this.#stamp!.epoch > sent.epoch;
  }

  #move({ epoch, term, generation }: FencePosition): Stamp {
    const clientId = this.#clientId ??= createClientId(this.#random);
    const position = { epoch, term, generation };
    const value = formatStamp({ clientId, ...position });
    return this.#stamp = { ...position, header: [WRITE_FENCE, value] };
  }
}

/** Returns 64 random bits as text. */
function createClientId(random: Random): string {
  return [random.nextU32(), random.nextU32()]
    .map((half) => half.toString(36).padStart(7, "0")).join("");
}
