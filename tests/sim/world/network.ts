/**
 * A simulated network that drops, delays, duplicates and reorders messages, and
 * that can be partitioned. Machines are addressed by name, and payloads are
 * opaque.
 */
import type { EventQueue } from "./event_queue.ts";
import type { SeededRandom } from "./random.ts";

/** Counts the faults that the network injects. */
export interface EventCounter {
  countEvent(
    eventName: "mute" | "cut" | "loss" | "duplication" | "reordering",
  ): void;
}

/**
 * The delivery model of a network.
 *
 * - "datagrams": each message is lost, duplicated or delayed independently.
 * - "streams": the messages of a link arrive in order, as with TCP. A lost
 *   message is retransmitted with exponential backoff and delays those after
 *   it.
 */
export type Links = "datagrams" | "streams";

/**
 * The fault rates of a network. `loss`, `duplication` and `reordering` are
 * probabilities per message.
 */
export interface NetworkFaults {
  readonly links?: Links;
  readonly loss: number;
  readonly duplication: number;
  readonly reordering: number;
  readonly delayMaxMs: number;
}

/** TCP's initial retransmission timeout on a fast link. */
const RESEND_MS = 200;
/** Maximum number of retransmissions. The timeout doubles with each. */
const RESENDS_MAX = 6;

/**
 * Maximum delay of a reordered message, long enough for later ones to overtake
 * it.
 */
const REORDER_DELAY_MAX_MS = 400;

type Deliver<Payload> = (to: string, payload: Payload) => void;

/** Delivers payloads between named machines and injects faults. */
export class Network<Payload = Uint8Array> {
  readonly #events: EventQueue;
  readonly #random: SeededRandom;
  readonly #counter: EventCounter;
  readonly #deliver: Deliver<Payload>;
  /** The blocked links, as "from>to". */
  #cuts = new Set<string>();
  readonly #permanentCuts = new Set<string>();
  readonly #muted = new Set<string>();
  /**
   * The arrival time of the last message on each link, which keeps streams in
   * order.
   */
  readonly #arrivals = new Map<string, number>();
  #faults: NetworkFaults;

  constructor(options: {
    events: EventQueue;
    random: SeededRandom;
    counter: EventCounter;
    faults: NetworkFaults;
    deliver: Deliver<Payload>;
  }) {
    this.#events = options.events;
    this.#random = options.random;
    this.#counter = options.counter;
    this.#faults = options.faults;
    this.#deliver = options.deliver;
  }

  /** Sends a payload, subject to the current faults. */
  send(link: { from: string; to: string }, payload: Payload): void {
    if (this.#muted.has(link.from)) return this.#counter.countEvent("mute");
    if (this.#isCut(link)) return this.#counter.countEvent("cut");
    if (this.#faults.links === "streams") {
      return this.#sendOnStream(link, payload);
    }
    if (this.#random.chance(this.#faults.loss)) {
      return this.#counter.countEvent("loss");
    }
    this.#sendDatagram(link, payload);
    if (this.#random.chance(this.#faults.duplication)) {
      this.#counter.countEvent("duplication");
      this.#sendDatagram(link, payload);
    }
  }

  /**
   * Blocks the links from one side to the other, and the reverse links if
   * `ways` is "both".
   */
  split(
    cut: {
      from: readonly string[];
      to: readonly string[];
      ways: "one" | "both";
    },
  ): void {
    for (const from of cut.from) {
      for (const to of cut.to) {
        this.#cuts.add(`${from}>${to}`);
        if (cut.ways === "both") this.#cuts.add(`${to}>${from}`);
      }
    }
  }

  /** Reports whether the link is unblocked and its sender is not muted. */
  isOpen(link: { from: string; to: string }): boolean {
    return !this.#muted.has(link.from) && !this.#isCut(link);
  }

  /** Drops all messages that the named machine sends, until `unmute`. */
  mute(name: string): void {
    this.#muted.add(name);
  }

  /** Reverts `mute`. */
  unmute(name: string): void {
    this.#muted.delete(name);
  }

  /** Blocks the links from one side to the other, so that `heal` does not open them. */
  splitPermanently(from: readonly string[], to: readonly string[]): void {
    for (const sender of from) {
      for (const name of to) this.#permanentCuts.add(`${sender}>${name}`);
    }
    this.split({ from, to, ways: "one" });
  }

  /** Removes all partitions that are not permanent. */
  heal(): void {
    this.#cuts = new Set(this.#permanentCuts);
  }

  /** Removes all partitions and permanently disables fault injection. */
  stopFaults(): void {
    this.heal();
    this.#muted.clear();
    this.#faults = { loss: 0, duplication: 0, reordering: 0, delayMaxMs: 2 };
  }

  #sendDatagram(link: { from: string; to: string }, payload: Payload): void {
    const isReordered = this.#random.chance(this.#faults.reordering);
    if (isReordered) this.#counter.countEvent("reordering");
    const delayMaxMs = isReordered
      ? REORDER_DELAY_MAX_MS
      : this.#faults.delayMaxMs;
    const delayMs = this.#random.between({ from: 0, to: delayMaxMs });
    this.#events.after(delayMs, () => {
      if (!this.#isCut(link)) this.#deliver(link.to, payload);
    });
  }

  #sendOnStream(link: { from: string; to: string }, payload: Payload): void {
    const { loss, delayMaxMs } = this.#faults;
    let delayMs = this.#random.between({ from: 0, to: delayMaxMs });
    for (let resend = 0; resend < RESENDS_MAX; resend++) {
      if (!this.#random.chance(loss)) break;
      this.#counter.countEvent("loss");
      delayMs += RESEND_MS * 2 ** resend;
    }
    const key = `${link.from}>${link.to}`;
    const atMs = Math.max(
      this.#events.nowMs + delayMs,
      this.#arrivals.get(key) ?? 0,
    );
    this.#arrivals.set(key, atMs);
    this.#events.after(atMs - this.#events.nowMs, () => {
      if (!this.#isCut(link)) this.#deliver(link.to, payload);
    });
  }

  #isCut(link: { from: string; to: string }): boolean {
    return this.#cuts.has(`${link.from}>${link.to}`);
  }
}
