/** Runs gossip nodes on real sockets and real time in tests. */
import assert from "node:assert/strict";
import { TIMINGS_LAN } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import type { GossipEvent } from "../../core/swim/serf/events.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { createRandom } from "../../net/os/random.ts";
import {
  type GossipEnvironment,
  GossipNode,
  type GossipOptions,
} from "../../net/gossip/node.ts";
import { dnsResolver } from "../../net/gossip/dns_resolver.ts";
import { createGossipListener } from "../../net/gossip/socket_transport.ts";

/**
 * The production clock, timers, randomness, resolver and sockets. A socket
 * error fails the test.
 */
export const realEnvironment: GossipEnvironment = {
  clock: createClock(),
  scheduler: createScheduler(),
  random: createRandom(),
  resolver: dnsResolver,
  listen: createGossipListener({
    scheduler: createScheduler(),
    onError: (reason) => assert.fail(reason),
  }),
};

/** A gossip node on a free loopback port that records its events. */
export class TestNode {
  readonly events: GossipEvent[] = [];
  readonly node: GossipNode;
  readonly #waiters = new Set<() => void>();

  constructor(
    options: Partial<GossipOptions> & { name: string },
    environment = realEnvironment,
  ) {
    this.node = new GossipNode(
      {
        bindAddr: "127.0.0.1:0",
        tags: {},
        timings: TIMINGS_LAN,
        serfTimings: SERF_TIMINGS,
        ...options,
      },
      environment,
      (event) => {
        this.events.push(event);
        for (const wake of this.#waiters) wake();
      },
    );
  }

  /** The node's address, as "host:port". */
  get address(): string {
    return `${this.node.local.host}:${this.node.local.port}`;
  }

  /**
   * Returns the first past or future event that satisfies `predicate`. Throws
   * on timeout.
   */
  async event(
    description: string,
    predicate: (event: GossipEvent) => boolean,
    timeoutMs = 20_000,
  ): Promise<GossipEvent> {
    const deadlineMs = Date.now() + timeoutMs;
    while (true) {
      const found = this.events.find(predicate);
      if (found !== undefined) return found;
      const leftMs = deadlineMs - Date.now();
      if (leftMs <= 0) {
        throw new Error(
          `Timed out after ${timeoutMs} ms waiting for ${description}`,
        );
      }
      await this.#next(leftMs);
    }
  }

  #next(timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, timeoutMs);
    this.#waiters.add(resolve);
    return promise.finally(() => {
      clearTimeout(timer);
      this.#waiters.delete(resolve);
    });
  }
}
