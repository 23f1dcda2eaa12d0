/**
 * The transport between simulated nodes: gossip packets, gossip streams and
 * peer messages. Machines can change their address, and a message goes to the
 * process that has the address when it is sent.
 */
import type { Endpoint } from "../../../core/address.ts";
import type {
  GossipStream,
  GossipTransport,
  StreamHandler,
  TransportHandler,
} from "../../../net/gossip/types.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { Network } from "../world/network.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimLinks } from "./sim_links.ts";

/** One process on a simulated machine, from its start until it stops. */
export interface Life {
  readonly machine: string;
  readonly address: string;
  /**
   * Runs `work` in the process. It is deferred while the process is paused, and
   * dropped if it has stopped.
   */
  run(work: () => void): void;
}

/** A running process and its handlers. */
interface Served {
  readonly life: Life;
  gossip: TransportHandler | undefined;
  links: SimLinks | undefined;
}

interface WireParts {
  readonly events: EventQueue;
  readonly network: Network<() => void>;
  readonly random: SeededRandom;
}

const STREAM_DELAY_MAX_MS = 3;

/** Routes gossip and peer traffic by address over a simulated `Network`. */
export class Wire {
  readonly #served = new Map<string, Served>();
  readonly #parts: WireParts;

  constructor(parts: WireParts) {
    this.#parts = parts;
  }

  /** Registers a process that has started. */
  plugIn(life: Life): void {
    const { address } = life;
    this.#served.set(address, { life, gossip: undefined, links: undefined });
  }

  /**
   * Unregisters the process at `address`. Unless `exit` is "silent", reachable
   * peers see their links to it reset.
   */
  unplug(address: string, death: "silent" | "told"): void {
    const ended = this.#served.get(address);
    this.#served.delete(address);
    if (ended === undefined || death === "silent") return;
    const { events, random, network } = this.#parts;
    for (const { life, links } of this.#served.values()) {
      const link = { from: life.machine, to: ended.life.machine };
      events.after(1 + random.below(STREAM_DELAY_MAX_MS), () => {
        if (this.#served.has(address) || !network.isOpen(link)) return;
        life.run(() => links?.peerEnded(address));
      });
    }
  }

  /** Registers the peer links of a process. */
  serveLinks(life: Life, links: SimLinks): void {
    const served = this.#served.get(life.address);
    if (served?.life === life) served.links = links;
  }

  /** Reports whether both processes are running and `from` can reach `to`. */
  isOpen(from: Life, to: Life): boolean {
    const isUp = (life: Life) => this.#served.get(life.address)?.life === life;
    const link = { from: from.machine, to: to.machine };
    return isUp(from) && isUp(to) && this.#parts.network.isOpen(link);
  }

  /**
   * Sends a message that calls `arrive` with the links at `address`. Returns
   * "refused" if no process is there.
   */
  message(
    life: Life,
    address: string,
    arrive: (links: SimLinks) => void,
  ): "sent" | "refused" {
    const served = this.#served.get(address);
    if (served === undefined) return "refused";
    const to = served.life.machine;
    this.#parts.network.send({ from: life.machine, to }, () => {
      const { links } = served;
      if (links !== undefined) served.life.run(() => arrive(links));
    });
    return "sent";
  }

  /** Registers the gossip handler of a process and returns its transport. */
  listen(
    life: Life,
    local: Endpoint,
    handler: TransportHandler,
  ): GossipTransport {
    const served = this.#served.get(life.address);
    if (served?.life === life) served.gossip = handler;
    return {
      local,
      send: (to, packet) => this.#packet(life, { from: local, to }, packet),
      open: (to, near) => this.#open(life, { from: local, to }, near),
      close: () => {
        if (served !== undefined) served.gossip = undefined;
        return Promise.resolve();
      },
    };
  }

  #packet(
    life: Life,
    way: { from: Endpoint; to: Endpoint },
    packet: Uint8Array,
  ): void {
    const served = this.#served.get(way.to.host);
    if (served === undefined) return;
    const link = { from: life.machine, to: served.life.machine };
    this.#parts.network.send(link, () => {
      served.life.run(() => served.gossip?.packet(way.from, packet));
    });
  }

  #open(
    life: Life,
    way: { from: Endpoint; to: Endpoint },
    handler: StreamHandler,
  ): GossipStream {
    const served = this.#served.get(way.to.host);
    const near: End = { life, handler, lastMs: 0 };
    if (served === undefined) {
      this.#later(near, () => near.handler?.closed("connection refused"));
      return SILENT;
    }
    const far: End = { life: served.life, handler: undefined, lastMs: 0 };
    this.#carry({ from: near, to: far }, () => {
      far.handler = served.gossip?.stream(
        way.from,
        this.#sender({ from: far, to: near }),
      );
      if (far.handler !== undefined) return;
      this.#later(near, () => near.handler?.closed("connection refused"));
    });
    return this.#sender({ from: near, to: far });
  }

  #sender(way: { from: End; to: End }): GossipStream {
    return {
      write: (bytes) => this.#carry(way, () => way.to.handler?.data(bytes)),
      end: () => this.#carry(way, () => way.to.handler?.closed("closed")),
    };
  }

  /**
   * Delivers in order, like a TCP stream. A partition silently breaks the
   * stream.
   */
  #carry(way: { from: End; to: End }, arrive: () => void): void {
    const link = { from: way.from.life.machine, to: way.to.life.machine };
    const { network } = this.#parts;
    this.#later(way.to, () => {
      if (network.isOpen(link)) arrive();
      else way.to.life = GONE;
    });
  }

  #later(end: End, arrive: () => void): void {
    const { events, random } = this.#parts;
    const delayMs = 1 + random.below(STREAM_DELAY_MAX_MS);
    end.lastMs = Math.max(end.lastMs, events.nowMs + delayMs);
    events.after(end.lastMs - events.nowMs, () => end.life.run(arrive));
  }
}

/** One end of a connection. */
interface End {
  life: Life;
  handler: StreamHandler | undefined;
  /** The arrival time of the last delivery to this end. */
  lastMs: number;
}

/** A stream that discards all writes. */
const SILENT: GossipStream = { write() {}, end() {} };
/** The receiver of a broken stream, which drops all deliveries. */
const GONE: Life = { machine: "", address: "", run() {} };
