/**
 * Joins a cluster through seed addresses. All seeds are contacted in rounds,
 * with exponential backoff, until one responds or the timeout expires. Each
 * failed round is reported to `onNotice`.
 */
import {
  type Endpoint,
  formatEndpoint,
  requireEndpoint,
} from "../../core/address.ts";
import { type Backoff, backoffMs } from "../../core/timing/backoff.ts";
import type { Random, Scheduler } from "../../core/env.ts";
import type { Resolver } from "./types.ts";

const BACKOFF: Backoff = {
  initialMs: 1_000,
  maxMs: 30_000,
  jitterFraction: 0.25,
};

/** The result of a join. `answered` lists the seed addresses that responded. */
export type JoinOutcome =
  | { readonly ok: true; readonly answered: readonly Endpoint[] }
  | { readonly ok: false; readonly reason: "timed_out" | "stopped" };

/** The result of contacting every seed address once. */
export interface SeedRound {
  /** An error message for each seed or address that failed. */
  readonly failures: readonly string[];
  /** The seed addresses that responded. */
  readonly answered: readonly Endpoint[];
}

/** The parameters and dependencies of a join. */
export interface JoinRequest {
  readonly seeds: readonly string[];
  /** The time limit. Without one, the join retries indefinitely. */
  readonly timeoutMs?: number;
  /** The local bind address. Its port is the default for seeds without one. */
  readonly local: Endpoint;
  readonly environment: {
    readonly scheduler: Scheduler;
    readonly random: Random;
    readonly resolver: Resolver;
  };
  /** A signal that is aborted when the node stops. */
  readonly stopSignal: AbortSignal;
  /**
   * Contacts one address. Resolves to an error message, or to undefined on
   * success.
   */
  contact(to: Endpoint): Promise<string | undefined>;
  /** Receives a diagnostic message after each failed round. */
  onNotice(text: string): void;
  /** Called with the result of each round. */
  onRound?(round: SeedRound): void;
}

/**
 * Contacts the seeds in rounds until at least one responds, the timeout expires
 * or the node stops.
 */
export async function joinCluster(
  request: JoinRequest,
): Promise<JoinOutcome> {
  const { scheduler } = request.environment;
  const interruption = Promise.withResolvers<"timed_out" | "stopped">();
  const cancelTimer = request.timeoutMs === undefined
    ? () => {}
    : scheduler.after(
      request.timeoutMs,
      () => interruption.resolve("timed_out"),
    );
  const onStop = () => interruption.resolve("stopped");
  request.stopSignal.addEventListener("abort", onStop);
  try {
    return await joinRounds(request, interruption.promise);
  } finally {
    cancelTimer();
    request.stopSignal.removeEventListener("abort", onStop);
  }
}

async function joinRounds(
  request: JoinRequest,
  interruption: Promise<"timed_out" | "stopped">,
): Promise<JoinOutcome> {
  for (let roundNumber = 0;; roundNumber++) {
    const pendingRound = contactSeeds(request, () => true);
    const round = await Promise.race([pendingRound, interruption]);
    if (typeof round === "string") return { ok: false, reason: round };
    request.onRound?.(round);
    if (round.answered.length > 0) {
      return { ok: true, answered: round.answered };
    }
    const waitMs = backoffMs(roundNumber, request.environment.random, BACKOFF);
    request.onNotice(
      `Cannot join yet (${round.failures.join("; ")}), ` +
        `trying again in ${Math.round(waitMs / 100) / 10} s`,
    );
    const delay = startDelay(waitMs, request.environment.scheduler);
    const delayResult = await Promise.race([delay.promise, interruption]);
    delay.cancelTimer();
    if (delayResult !== "waited") return { ok: false, reason: delayResult };
  }
}

type ContactRequest = Pick<
  JoinRequest,
  "seeds" | "local" | "environment" | "contact"
>;

/**
 * Makes one attempt to contact each seed address that satisfies `predicate`.
 * Failures are returned, not thrown.
 */
export async function contactSeeds(
  request: ContactRequest,
  predicate: (to: Endpoint) => boolean,
): Promise<SeedRound> {
  const failures: string[] = [];
  const answered: Endpoint[] = [];
  await Promise.all(request.seeds.map(async (seed) => {
    const addresses = await resolveReachable(seed, request, failures);
    for (const to of addresses.filter(predicate)) {
      const failure = await request.contact(to);
      if (failure === undefined) answered.push(to);
      else failures.push(`${formatEndpoint(to)}: ${failure}`);
    }
  }));
  return { failures, answered };
}

/**
 * Returns the addresses of a seed whose IP family the local socket can reach.
 * If there are none, it appends the reason to `failures`.
 */
async function resolveReachable(
  seed: string,
  request: ContactRequest,
  failures: string[],
): Promise<Endpoint[]> {
  const { environment: { resolver }, local } = request;
  try {
    const options = { resolver, defaultPort: local.port };
    const endpoints = await resolveSeed(seed, options);
    const reachable = endpoints.filter((to) => canReach(local, to));
    if (reachable.length === 0) failures.push(`${seed}: no address`);
    return reachable;
  } catch (error) {
    failures.push(`${seed}: ${error instanceof Error ? error.message : error}`);
    return [];
  }
}

/**
 * Reports whether a socket bound to `from` can reach `to`. The address families
 * must match, except that "::" reaches both.
 */
function canReach(from: Endpoint, to: Endpoint): boolean {
  const isV6 = ({ host }: Endpoint) => host.includes(":");
  return from.host === "::" || isV6(from) === isV6(to);
}

function startDelay(
  delayMs: number,
  scheduler: Scheduler,
): { promise: Promise<"waited">; cancelTimer: () => void } {
  const { promise, resolve } = Promise.withResolvers<"waited">();
  return {
    promise,
    cancelTimer: scheduler.after(delayMs, () => resolve("waited")),
  };
}

const DNS_PREFIX = "dns:";
const SRV_PREFIX = "srv:";

/**
 * Resolves a seed to its endpoints, in the order in which to contact them. A
 * seed is `host[:port]`, `dns:name[:port]` for all addresses of a name, or
 * `srv:name` for the targets and ports of SRV records.
 */
export async function resolveSeed(
  seed: string,
  options: { resolver: Resolver; defaultPort: number },
): Promise<Endpoint[]> {
  const { resolver, defaultPort } = options;
  if (seed.startsWith(SRV_PREFIX)) {
    const name = seed.slice(SRV_PREFIX.length);
    const targets = await resolver.services(name);
    const endpointsByTarget = await Promise.all(
      targets.map((target) => resolveHost(target, resolver)),
    );
    return endpointsByTarget.flat();
  }
  const address = seed.startsWith(DNS_PREFIX)
    ? seed.slice(DNS_PREFIX.length)
    : seed;
  return await resolveHost(requireEndpoint(address, defaultPort), resolver);
}

async function resolveHost(
  { host, port }: Endpoint,
  resolver: Resolver,
): Promise<Endpoint[]> {
  const addresses = await resolver.addresses(host);
  return addresses.map((address) => ({ host: address, port }));
}
