/**
 * Logs the progress of joining a cluster, with advice if it is stuck. A
 * response from a seed (a node that this one was configured to join) shows only
 * that this node can reach the seed. The node has joined once a peer has also
 * connected to its advertised address.
 */
import { formatEndpoint } from "../../../core/address.ts";
import type { SeedRound } from "../../gossip/join.ts";
import type { Host } from "../host.ts";

/**
 * How long to wait for an incoming connection before warning. Peers normally
 * connect within two seconds of learning an address.
 */
const CONNECT_GRACE_MS = 10_000;

/**
 * Tracks seed responses and incoming peer connections until the node has
 * joined.
 */
export class JoinProgress {
  readonly #host: Pick<Host, "clock" | "logger">;
  readonly #loggedWarnings = new Set<string>();
  #firstResponse: { readonly seeds: string; readonly atMs: number } | undefined;
  #hasIncomingConnection = false;
  #hasJoined = false;
  #advice: string | undefined;

  constructor(host: Pick<Host, "clock" | "logger">) {
    this.#host = host;
  }

  /**
   * Advice on the most recent failure, or undefined if its cause is unknown.
   */
  get advice(): string | undefined {
    return this.#advice;
  }

  /** Records one round of requests to the seeds. */
  recordSeedRound({ answered, failures }: SeedRound): void {
    if (answered.length > 0) {
      const seeds = answered.map(formatEndpoint).join(" ");
      this.#firstResponse ??= { seeds, atMs: this.#host.clock.monotonicMs() };
      this.#logIfJoined();
    }
    // The seed that responded may be this node itself, so failures of other
    // seeds are reported until the node has joined.
    if (this.#hasJoined) return;
    this.#advice = failures.map(getFailureAdvice).find((advice) =>
      advice !== undefined
    );
    if (this.#advice !== undefined) this.#warnOnce(this.#advice, {});
  }

  /** Records that a peer has connected to this node. */
  recordPeerConnection(): void {
    this.#hasIncomingConnection = true;
    this.#logIfJoined();
  }

  /** Warns if gossip has found other nodes, and none of them has connected in time. */
  checkReachable(rpcAddress: string): void {
    if (this.#hasIncomingConnection || this.#firstResponse === undefined) {
      return;
    }
    const waitedMs = this.#host.clock.monotonicMs() - this.#firstResponse.atMs;
    if (waitedMs < CONNECT_GRACE_MS) return;
    this.#warnOnce(
      "no other node has connected to this one: on this machine, open its port in the firewall, set --advertise-addr behind NAT, and use certificates of one CA",
      { advertised: rpcAddress },
    );
  }

  #logIfJoined(): void {
    if (
      this.#hasJoined || !this.#hasIncomingConnection ||
      this.#firstResponse === undefined
    ) {
      return;
    }
    this.#hasJoined = true;
    this.#host.logger.info("joined", { seeds: this.#firstResponse.seeds });
  }

  #warnOnce(message: string, fields: Record<string, string>): void {
    if (this.#loggedWarnings.has(message)) return;
    this.#loggedWarnings.add(message);
    this.#host.logger.warn(message, fields);
  }
}

/** Returns advice for a failure of the form "host:port: reason". */
function getFailureAdvice(failure: string): string | undefined {
  const [, seed = "", reason = ""] = /^(\S+): (.*)$/s.exec(failure) ?? [];
  if (reason.includes("ECONNREFUSED")) {
    if (/^(127\.|\[::1\])/.test(seed)) return undefined;
    return `no agent listens at ${seed}: start the agent on that machine. If it is running, it may listen on loopback, which is the default: restart it with --bind-addr ${seed} and a certificate that names that address, and add --bootstrap if the cluster is new`;
  }
  if (/timed out|EHOSTUNREACH/.test(reason)) {
    return `${seed} does not respond: check the address, and open the port for TCP and UDP on that machine`;
  }
  if (reason === "no address") {
    return `${seed} has no address in the IP version of this agent: set --bind-addr to match it`;
  }
  if (/closed|ECONNRESET|no key opens|encrypted/.test(reason)) {
    return `${seed} rejected this node: use the gossip port (8401 by default, not 8400), and the same gossip.key on all machines. After a key rotation, run \`proglog invite node\` again on the machine that has ca-key.pem`;
  }
  return undefined;
}
