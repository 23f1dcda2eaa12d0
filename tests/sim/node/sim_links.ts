/**
 * Peer links for the node simulator, without sockets. Like the production
 * links, they validate the hello, detect duplicate node IDs, report a link as
 * down and fail over to a peer's next address.
 */
import {
  type Hello,
  isFromForeignCluster,
  validateHello,
} from "../../../net/transport/peer/hello.ts";
import {
  describeDuplicate,
  findDuplicate,
} from "../../../net/transport/peer/incoming_links.ts";
import type { Links } from "../../../net/agent/cluster_part.ts";
import type { PeerLinksOptions } from "../../../net/transport/peer/peer_links.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { fail } from "../world/fail.ts";
import type { ProcessInstance, Wire } from "./wire.ts";

/**
 * The process that last sent a message under a node ID. Its connection counts
 * as open while it is reachable.
 */
interface Sender {
  readonly start: string;
  readonly instance: ProcessInstance;
  /** The time at which the process announced that it is leaving. */
  readonly leftAtMs: number | undefined;
}

/** The addresses of one peer. */
interface Route {
  known: readonly string[];
  /** The address that the peer advertised in its hello. */
  advertised: string | undefined;
  /** The address to which messages are sent. */
  current: string;
  isDown: boolean;
}

/** An implementation of `Links` on a simulated `Wire`. */
export class SimLinks implements Links {
  readonly #options: PeerLinksOptions;
  readonly #wire: Wire;
  readonly #instance: ProcessInstance;
  readonly #onRejected: (reason: string) => void;
  /** The sending process of each peer, by node ID. */
  readonly #senders = new Map<string, Sender>();
  readonly #routes = new Map<string, Route>();
  /** The address in each peer's latest hello, by node ID. */
  readonly #lastAddresses = new Map<string, string>();
  /** The reason for each node whose messages are rejected, by node ID. */
  #rejected: ReadonlyMap<string, string> = new Map();
  #isStopped = false;

  constructor(
    options: PeerLinksOptions,
    environment: {
      readonly wire: Wire;
      readonly instance: ProcessInstance;
      readonly onRejected: (reason: string) => void;
    },
  ) {
    this.#options = options;
    this.#wire = environment.wire;
    this.#instance = environment.instance;
    this.#onRejected = environment.onRejected;
    environment.wire.serveLinks(environment.instance, this);
  }

  /** Never called, because the simulator has no peer listener. */
  readonly handler = (): never => fail("Simulated links have no sockets");

  /** Reports true for every other node. A node never connects to itself. */
  isAuthenticated(id: string): boolean {
    return id !== this.#options.self.id;
  }

  getConnectedAddress(id: string): string | undefined {
    const route = this.#routes.get(id);
    if (route === undefined || route.isDown) return undefined;
    return this.#lastAddresses.get(id) === route.current
      ? route.current
      : undefined;
  }

  setRejected(reasons: ReadonlyMap<string, string>): void {
    this.#rejected = reasons;
  }

  setPeers(peers: ReadonlyMap<string, readonly string[]>): void {
    for (const id of this.#routes.keys()) {
      if (!peers.has(id)) this.#routes.delete(id);
    }
    for (const [id, known] of peers) {
      const [first = ""] = known;
      const route = this.#routes.get(id);
      if (route === undefined) {
        const advertised = this.#lastAddresses.get(id);
        const current = advertised ?? first;
        this.#routes.set(id, { known, advertised, current, isDown: false });
      } else if (route.known.join() !== known.join()) {
        route.known = known;
        if (!listAddresses(route).includes(route.current)) {
          route.current = first;
        }
      }
    }
  }

  leftAtMs(id: string): number | undefined {
    return this.#senders.get(id)?.leftAtMs;
  }

  leave(): void {
    const { processId: start, id } = this.#options.self;
    for (const { current, isDown } of this.#routes.values()) {
      if (isDown) continue;
      this.#wire.message(
        this.#instance,
        parseHost(current),
        (links) => links.#recordLeave(id, start),
      );
    }
  }

  send(to: string, pieces: readonly Uint8Array[]): "queued" | "dropped" {
    const route = this.#routes.get(to);
    if (route === undefined || this.#isStopped) return "dropped";
    const { self } = this.#options;
    const { id: from, processId: start } = self;
    const clusterId = self.clusterId();
    const hello: Hello = {
      lane: "control",
      clusterId,
      from,
      to,
      processId: start,
      address: self.address(),
    };
    const bytes = concatBytes(pieces);
    const { current } = route;
    const outcome = this.#isRejectionLost(to, current)
      ? "timed out"
      : this.#wire.message(
        this.#instance,
        parseHost(current),
        (links) => links.#accept(hello, bytes, this),
      );
    if (outcome === "sent") route.isDown = false;
    else this.#failOver(to, current);
    return outcome === "sent" ? "queued" : "dropped";
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Reports the peers at `address` as exited, as a refused connection would.
   */
  peerEnded(address: string): void {
    if (this.#isStopped) return;
    for (const [id, { current }] of this.#routes) {
      if (parseHost(current) === address) this.#options.onPeerExited(id);
    }
  }

  /**
   * Reports whether another node than `to` is at `address`, and a partition or a
   * pause keeps it from rejecting the hello. A real handshake would time out.
   */
  #isRejectionLost(to: string, address: string): boolean {
    const other = this.#wire.findLinks(parseHost(address));
    if (other === undefined || other.#options.self.id === to) return false;
    return this.#wire.isPaused(other.#instance) ||
      !this.#wire.isOpen(this.#instance, other.#instance) ||
      !this.#wire.isOpen(other.#instance, this.#instance);
  }

  /**
   * Marks a peer as down and switches to its next address, after a delivery to
   * `address` failed.
   */
  #failOver(to: string, address: string): void {
    const route = this.#routes.get(to);
    if (route === undefined || route.current !== address) return;
    const all = listAddresses(route);
    route.current = all[(all.indexOf(address) + 1) % all.length] ?? address;
    if (route.isDown) return;
    route.isDown = true;
    this.#options.scheduler.after(1, () => {
      if (!this.#isStopped) this.#options.onLinkState(to, "down");
    });
  }

  #accept(hello: Hello, bytes: Uint8Array, sender: SimLinks): void {
    if (this.#isStopped) return;
    const { self, onForeignCluster: onForeignCluster, onMessage } =
      this.#options;
    const rejection = validateHello(hello, self) ??
      this.#rejected.get(hello.from);
    if (rejection !== undefined) {
      if (isFromForeignCluster(hello, self)) onForeignCluster?.(hello);
      this.#wire.message(
        this.#instance,
        sender.#instance.address,
        (links) => links.#failOver(hello.to, self.address()),
      );
      return this.#onRejected(rejection);
    }
    const duplicate = this.#findDuplicate(hello);
    if (duplicate !== undefined) {
      this.#onRejected(duplicate);
      this.#notifyOriginal(hello);
      return sender.#notifyDuplicate(duplicate, this.#instance);
    }
    const { from, processId: start } = hello;
    const known = this.#senders.get(from);
    const leftAtMs = known?.start === start ? known.leftAtMs : undefined;
    this.#senders.set(from, { start, instance: sender.#instance, leftAtMs });
    this.#updateAddress(hello);
    onMessage(hello.from, bytes);
  }

  #recordLeave(from: string, start: string): void {
    const known = this.#senders.get(from);
    if (known?.start !== start) return;
    const leftAtMs = this.#options.clock.monotonicMs();
    this.#senders.set(from, { ...known, leftAtMs });
  }

  /**
   * Returns the reason to reject `hello` if another reachable process uses the
   * same node ID.
   */
  #findDuplicate(hello: Hello): string | undefined {
    const known = this.#senders.get(hello.from);
    if (known === undefined) return undefined;
    const { start, instance: { address } } = known;
    const isOpen = this.#wire.isOpen(known.instance, this.#instance);
    const lastReceivedMs = isOpen ? 0 : -Infinity;
    return findDuplicate(
      hello,
      [{ processId: start, address, lastReceivedMs }],
      0,
    );
  }

  /** Notifies the process that first used the node ID of the duplicate. */
  #notifyOriginal({ from, address }: Hello): void {
    const instance = this.#senders.get(from)?.instance;
    if (instance === undefined) return;
    const reason = describeDuplicate(from, address);
    this.#wire.message(this.#instance, instance.address, (links) => {
      if (links.#instance !== instance) return;
      links.#options.onDuplicateId?.(reason);
    });
  }

  /** Notifies this process that peer `by` rejected it as a duplicate. */
  #notifyDuplicate(reason: string, by: ProcessInstance): void {
    this.#wire.message(by, this.#instance.address, (links) => {
      if (links === this) this.#options.onDuplicateId?.(reason);
    });
  }

  /**
   * Records the address in a hello. If the peer has moved, the route switches
   * immediately.
   */
  #updateAddress({ from, address }: Hello): void {
    this.#lastAddresses.set(from, address);
    const route = this.#routes.get(from);
    if (route === undefined || route.advertised === address) return;
    if (route.advertised !== undefined || route.isDown) route.current = address;
    route.advertised = address;
  }
}

function listAddresses({ advertised, known }: Route): string[] {
  return [
    ...new Set([...advertised === undefined ? [] : [advertised], ...known]),
  ];
}

function parseHost(address: string): string {
  return address.split(":")[0] ?? "";
}
