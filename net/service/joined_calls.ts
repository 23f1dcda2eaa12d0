/**
 * Single calls of Produce at a node that does not lead. Small calls of one caller to
 * one log that wait together go to the leader as one.
 */
import { isProglogError, outcomeOf } from "../../core/errors.ts";
import type { ServerCall } from "../protocol/grpc/types.ts";
import {
  type ForwardedCall,
  type LeaderWork,
  traceContextOf,
} from "./forward.ts";
import type { Node } from "./node.ts";
import {
  givenUp,
  JOINED_BYTES_MAX,
  JoinedRequests,
  PATH_PRODUCE,
  type ProduceWork,
  type SoundRecords,
  soundRecords,
} from "./produce.ts";

/** Calls to the leader, of one caller and one log, before others wait. */
const UNDER_WAY_MAX = 2;
/** Callers whose deadlines are this close give up together. */
const DEADLINES_APART_MAX_MS = 10;

/** A call that others may join on its way to the leader. */
interface Waiting {
  readonly call: ServerCall;
  /** Of this request, without the others. */
  readonly work: LeaderWork;
  readonly records: SoundRecords;
  readonly resolve: (answer: Uint8Array | Promise<Uint8Array>) => void;
  readonly reject: (error: unknown) => void;
}

/** Single calls on their way to a leader elsewhere, by caller and log. */
export class JoinedCalls {
  readonly #node: Node;
  readonly #lanes = new Map<string, Lane>();

  constructor(node: Node) {
    this.#node = node;
  }

  /** Undefined for a call that cannot join others. */
  readonly join = (
    work: ProduceWork,
    call: ServerCall,
  ): Promise<Uint8Array> | undefined => {
    const { subject = "", isForwarded } = call.peer;
    if (call.trace !== undefined || isForwarded) return undefined;
    if (traceContextOf(call)?.isSampled) return undefined;
    const records = soundRecords(work.request, this.#node.recordBytesMax);
    if (records === undefined) return undefined;
    const key = `${work.log} ${subject}`;
    const lane = this.#lanes.get(key) ??
      new Lane(this.#node, work.log, () => this.#lanes.delete(key));
    this.#lanes.set(key, lane);
    return new Promise((resolve, reject) =>
      lane.add({ call, work, records, resolve, reject })
    );
  };
}

/**
 * Sends a single call at once. While a few calls are under way, the next ones wait, and
 * go together when one is answered or when no other can join.
 */
class Lane {
  readonly #node: Node;
  readonly #log: string;
  readonly #onIdle: () => void;
  /** When one caller gives up, the others do not. */
  readonly #signal = new AbortController().signal;
  /** Others may still join these. */
  #open: Waiting[] = [];
  #openBytes = 0;
  #underWay = 0;
  #isDue = false;

  constructor(node: Node, log: string, onIdle: () => void) {
    this.#node = node;
    this.#log = log;
    this.#onIdle = onIdle;
  }

  /** Sends the waiting calls if this one cannot join them. */
  add(one: Waiting): void {
    const [first = one] = this.#open;
    const bytes = one.records.records.length;
    const apartMs = Math.abs(deadlineOf(one) - deadlineOf(first));
    const isAlone = apartMs > DEADLINES_APART_MAX_MS ||
      this.#openBytes + bytes > JOINED_BYTES_MAX;
    if (isAlone) this.#send();
    this.#open.push(one);
    this.#openBytes += bytes;
    this.#schedule();
  }

  /** Sends at the end of the turn, with all calls that arrived in it. */
  #schedule(): void {
    if (this.#isDue || this.#underWay >= UNDER_WAY_MAX) return;
    this.#isDue = true;
    queueMicrotask(() => {
      this.#isDue = false;
      if (this.#open.length > 0) this.#send();
      else if (this.#underWay === 0) this.#onIdle();
    });
  }

  /** Never rejects: each caller has its own answer. */
  async #send(): Promise<void> {
    const waiting = this.#open.filter(({ call, reject }) => {
      if (call.isClosed) reject(givenUp());
      return !call.isClosed;
    });
    this.#open = [];
    this.#openBytes = 0;
    this.#underWay += 1;
    try {
      if (waiting.length > 0) await this.#sendTogether(waiting);
    } catch (error) {
      const isOfOne = waiting.length > 1 && isRefusalOfOne(error);
      for (const { call, work, resolve, reject } of waiting) {
        if (isOfOne) resolve(this.#forward(call, work));
        else reject(error);
      }
    }
    this.#underWay -= 1;
    this.#schedule();
  }

  async #sendTogether(waiting: readonly Waiting[]): Promise<void> {
    const joined = new JoinedRequests(this.#log);
    for (const { records } of waiting) joined.add(records);
    const { peer, metadata } = waiting[0]!.call;
    const earliestMs = Math.min(...waiting.map(deadlineOf));
    const call = {
      peer,
      metadata,
      deadlineMs: earliestMs === Infinity ? undefined : earliestMs,
      signal: this.#signal,
      isClosed: false,
    };
    const work = joined.work(this.#node, call);
    const answers = joined.answers(await this.#forward(call, work));
    answers.forEach((answer, at) => waiting[at]?.resolve(answer));
  }

  #forward(call: ForwardedCall, work: LeaderWork): Promise<Uint8Array> {
    const { forwarder } = this.#node;
    return forwarder.unary({ path: PATH_PRODUCE, call }, work);
  }
}

function deadlineOf({ call }: Waiting): number {
  return call.deadlineMs ?? Infinity;
}

/** The leader may be stricter than this node: the others have their own answer. */
function isRefusalOfOne(error: unknown): boolean {
  return isProglogError(error) && outcomeOf(error) === "not_done" &&
    (error.code === "invalid_argument" || error.code === "too_large");
}
