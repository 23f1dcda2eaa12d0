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
export interface ProcessInstance {
  readonly machine: string;
  readonly address: string;
  /**
   * Runs `work` in the process. It is deferred while the process is paused, and
   * dropped if it has stopped.
   */
  run(work: () => void): void;
}

/** A running process and its handlers. */
interface Registration {
  readonly instance: ProcessInstance;
  gossip: TransportHandler | undefined;
  links: SimLinks | undefined;
}

interface WireOptions {
  readonly events: EventQueue;
  readonly network: Network<() => void>;
  readonly random: SeededRandom;
  readonly isPaused: (machine: string) => boolean;
}

const STREAM_DELAY_MAX_MS = 3;

/** Routes gossip and peer traffic by address over a simulated `Network`. */
export class Wire {
  readonly #served = new Map<string, Registration>();
  readonly #options: WireOptions;

  constructor(options: WireOptions) {
    this.#options = options;
  }

  /** Registers a process that has started. */
  register(instance: ProcessInstance): void {
    const { address } = instance;
    this.#served.set(address, {
      instance,
      gossip: undefined,
      links: undefined,
    });
  }

  /**
   * Unregisters the process at `address`. Unless `exit` is "silent", reachable
   * peers see their links to it reset.
   */
  unregister(address: string, exit: "silent" | "reset"): void {
    const ended = this.#served.get(address);
    this.#served.delete(address);
    if (ended === undefined || exit === "silent") return;
    const { events, random, network } = this.#options;
    for (const { instance, links } of this.#served.values()) {
      const link = { from: instance.machine, to: ended.instance.machine };
      events.after(1 + random.below(STREAM_DELAY_MAX_MS), () => {
        if (this.#served.has(address) || !network.isOpen(link)) return;
        instance.run(() => links?.peerEnded(address));
      });
    }
  }

  /** Registers the peer links of a process. */
  serveLinks(instance: ProcessInstance, links: SimLinks): void {
    const served = this.#served.get(instance.address);
    if (served?.instance === instance) served.links = links;
  }

  /** Returns the peer links of the process at an address. */
  findLinks(address: string): SimLinks | undefined {
    return this.#served.get(address)?.links;
  }

  /** Reports whether both processes are running and `from` can reach `to`. */
  isOpen(from: ProcessInstance, to: ProcessInstance): boolean {
    const isUp = (instance: ProcessInstance) =>
      this.#served.get(instance.address)?.instance === instance;
    const link = { from: from.machine, to: to.machine };
    return isUp(from) && isUp(to) && this.#options.network.isOpen(link);
  }

  /** Reports whether a process is paused. */
  isPaused({ machine }: ProcessInstance): boolean {
    return this.#options.isPaused(machine);
  }

  /**
   * Sends a message that calls `arrive` with the links at `address`. Returns
   * "refused" if no process serves links there. That includes a process that is
   * still starting, with which a real handshake would fail or time out.
   */
  message(
    instance: ProcessInstance,
    address: string,
    arrive: (links: SimLinks) => void,
  ): "sent" | "refused" {
    const served = this.#served.get(address);
    if (served?.links === undefined) return "refused";
    const { links, instance: receiver } = served;
    const route = { from: instance.machine, to: receiver.machine };
    this.#options.network.send(route, () => {
      receiver.run(() => arrive(links));
    });
    return "sent";
  }

  /** Registers the gossip handler of a process and returns its transport. */
  listen(
    instance: ProcessInstance,
    local: Endpoint,
    handler: TransportHandler,
  ): GossipTransport {
    const served = this.#served.get(instance.address);
    if (served?.instance === instance) served.gossip = handler;
    return {
      local,
      send: (to, packet) => this.#packet(instance, { from: local, to }, packet),
      open: (to, near) => this.#open(instance, { from: local, to }, near),
      close: () => {
        if (served !== undefined) served.gossip = undefined;
        return Promise.resolve();
      },
    };
  }

  #packet(
    instance: ProcessInstance,
    route: { from: Endpoint; to: Endpoint },
    packet: Uint8Array,
  ): void {
    const served = this.#served.get(route.to.host);
    if (served === undefined) return;
    const link = { from: instance.machine, to: served.instance.machine };
    this.#options.network.send(link, () => {
      served.instance.run(() => served.gossip?.packet(route.from, packet));
    });
  }

  #open(
    instance: ProcessInstance,
    route: { from: Endpoint; to: Endpoint },
    handler: StreamHandler,
  ): GossipStream {
    const served = this.#served.get(route.to.host);
    const near: End = { instance, handler, lastMs: 0 };
    if (served === undefined) {
      this.#later(near, () => near.handler?.closed("connection refused"));
      return SILENT;
    }
    const far: End = {
      instance: served.instance,
      handler: undefined,
      lastMs: 0,
    };
    this.#deliver({ from: near, to: far }, () => {
      far.handler = served.gossip?.stream(
        route.from,
        this.#sender({ from: far, to: near }),
      );
      if (far.handler !== undefined) return;
      this.#later(near, () => near.handler?.closed("connection refused"));
    });
    return this.#sender({ from: near, to: far });
  }

  #sender(route: { from: End; to: End }): GossipStream {
    return {
      write: (bytes) =>
        this.#deliver(route, () => route.to.handler?.data(bytes)),
      end: () => this.#deliver(route, () => route.to.handler?.closed("closed")),
    };
  }

  /**
   * Delivers in order, like a TCP stream. A partition silently breaks the
   * stream.
   */
  #deliver(route: { from: End; to: End }, arrive: () => void): void {
    const link = {
      from: route.from.instance.machine,
      to: route.to.instance.machine,
    };
    const { network } = this.#options;
    this.#later(route.to, () => {
      if (network.isOpen(link)) arrive();
      else route.to.instance = DISCONNECTED;
    });
  }

  #later(end: End, arrive: () => void): void {
    const { events, random } = this.#options;
    const delayMs = 1 + random.below(STREAM_DELAY_MAX_MS);
    end.lastMs = Math.max(end.lastMs, events.nowMs + delayMs);
    events.after(end.lastMs - events.nowMs, () => end.instance.run(arrive));
  }
}

/** One end of a connection. */
interface End {
  instance: ProcessInstance;
  handler: StreamHandler | undefined;
  /** The arrival time of the last delivery to this end. */
  lastMs: number;
}

/** A stream that discards all writes. */
const SILENT: GossipStream = { write() {}, end() {} };
/** The receiver of a broken stream, which drops all deliveries. */
const DISCONNECTED: ProcessInstance = { machine: "", address: "", run() {} };
