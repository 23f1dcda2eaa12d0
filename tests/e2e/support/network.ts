/**
 * A virtual network for partition tests. Each agent runs in its own network
 * namespace, and all namespaces are connected to one bridge. The host is
 * connected too, so the test and its clients can reach every agent even when
 * the agents cannot reach each other. Requires root, `ip` and `nft`.
 */
import { type Requirement, succeeds } from "../../support/requirements.ts";
import type { NetworkLocation } from "./cluster.ts";
import { THREAD_ID } from "../../support/thread_id.ts";

const ID = `${THREAD_ID % 10_000}`;
const SUBNET = `10.${79 + Math.floor(THREAD_ID / 250) % 8}.${THREAD_ID % 250}`;
const HUB = `plog-h${ID}`;
const OUTSIDE = `plog-o${ID}`;
const TABLE = "plog";

/** The number of IP addresses that a node cycles through when it moves. */
const ADDRESSES_COUNT = 4;

/**
 * A bridged network with one namespace per node, and methods to inject faults.
 */
export class Network {
  readonly #names: readonly string[];
  readonly #moves = new Map<string, number>();

  /** Creates the network, runs `test`, and removes the network again. */
  static async use(
    names: readonly string[],
    test: (network: Network) => Promise<void>,
  ): Promise<void> {
    const network = new Network(names);
    try {
      network.#create();
      await test(network);
    } finally {
      network.#remove();
    }
  }

  private constructor(names: readonly string[]) {
    this.#names = names;
  }

  /** Returns the current IP address and the namespace of a node. */
  location(name: string): NetworkLocation {
    const n = this.#names.indexOf(name) + 1;
    const host = this.#host(name, this.#moves.get(name) ?? 0);
    return { host, namespace: `plog-${n}-${ID}` };
  }

  /**
   * Every address that any node can have, for inclusion in the agents'
   * certificates.
   */
  get hosts(): string[] {
    return Array.from({ length: ADDRESSES_COUNT }, (_, move) => move)
      .flatMap((move) => this.#names.map((name) => this.#host(name, move)));
  }

  #host(name: string, move: number): string {
    return `${SUBNET}.${10 * move + this.#names.indexOf(name) + 1}`;
  }

  /** Gives a node its next IP address. The node must be stopped. */
  move(name: string): void {
    const { host: before, namespace = "" } = this.location(name);
    const moves = this.#moves.get(name) ?? 0;
    this.#moves.set(name, (moves + 1) % ADDRESSES_COUNT);
    const { host } = this.location(name);
    ip("-n", namespace, "addr", "del", `${before}/24`, "dev", "eth0");
    ip("-n", namespace, "addr", "add", `${host}/24`, "dev", "eth0");
  }

  /** Sets the DNS server for processes that start in any node from now on. */
  setNameServer(nameServer: string): void {
    for (const name of this.#names) {
      const directory = netnsConfigDirectory(this.location(name));
      Deno.mkdirSync(directory, { recursive: true });
      const text = `nameserver ${nameServer}\n`;
      Deno.writeTextFileSync(`${directory}/resolv.conf`, text);
    }
  }

  /** Drops all packets between two agents, in both directions. */
  cut(first: string, second: string): void {
    this.#drop(first, ["ip", "daddr", this.location(second).host]);
    this.#drop(second, ["ip", "daddr", this.location(first).host]);
  }

  /** Drops all packets from one agent to another. */
  cutOneWay(from: string, to: string): void {
    this.#drop(from, ["ip", "daddr", this.location(to).host]);
  }

  /** Resets the new and the established connections to one TCP port of an agent. `heal` does not undo it. */
  rejectPort(name: string, port: number): void {
    const { namespace = "" } = this.location(name);
    const hook = "{ type filter hook input priority 0; }";
    const rule = ["tcp", "dport", `${port}`, "reject", "with", "tcp", "reset"];
    nft(namespace, ["add", "chain", "ip", TABLE, "in", hook]);
    nft(namespace, ["add", "rule", "ip", TABLE, "in", ...rule]);
  }

  /**
   * Randomly drops `percent` of the packets that an agent sends. They are
   * dropped at the bridge, because the sender's kernel would immediately report
   * a drop in its own namespace.
   */
  dropOutgoing(name: string, percent: number): void {
    const probability = ["numgen", "random", "mod", "100", "<", `${percent}`];
    const rule = ["meta", "protocol", "ip", ...probability, "drop"];
    nft(HUB, ["add", "rule", "netdev", TABLE, this.#port(name), ...rule]);
  }

  /**
   * Randomly drops `percent` of the packets that an agent sends or receives.
   */
  dropBothWays(name: string, percent: number): void {
    this.dropOutgoing(name, percent);
    const { host } = this.location(name);
    for (const other of this.#names.filter((node) => node !== name)) {
      const probability = ["numgen", "random", "mod", "100", "<", `${percent}`];
      const rule = ["ip", "daddr", host, ...probability, "drop"];
      nft(HUB, ["add", "rule", "netdev", TABLE, this.#port(other), ...rule]);
    }
  }

  /** Removes all partitions and packet loss. */
  heal(): void {
    for (const name of this.#names) {
      this.#nft(name, "flush", "chain");
      nft(HUB, ["flush", "chain", "netdev", TABLE, this.#port(name)]);
    }
  }

  #create(): void {
    ip("netns", "add", HUB);
    ip("-n", HUB, "link", "add", "br0", "type", "bridge");
    ip("-n", HUB, "link", "set", "br0", "up");
    const toHub = ["peer", "name", "outside", "netns", HUB];
    ip("link", "add", OUTSIDE, "type", "veth", ...toHub);
    ip("-n", HUB, "link", "set", "outside", "master", "br0", "up");
    ip("addr", "add", `${SUBNET}.200/24`, "dev", OUTSIDE);
    ip("link", "set", OUTSIDE, "up");
    nft(HUB, ["add", "table", "netdev", TABLE]);
    for (const name of this.#names) this.#connectNode(name);
  }

  /** Returns the name of the bridge port to which a node is connected. */
  #port(name: string): string {
    return `port${this.#names.indexOf(name)}`;
  }

  #connectNode(name: string): void {
    const { namespace = "", host } = this.location(name);
    const port = this.#port(name);
    ip("netns", "add", namespace);
    const toHub = ["peer", "name", port, "netns", HUB];
    ip("-n", namespace, "link", "add", "eth0", "type", "veth", ...toHub);
    ip("-n", HUB, "link", "set", port, "master", "br0", "up");
    ip("-n", namespace, "addr", "add", `${host}/24`, "dev", "eth0");
    ip("-n", namespace, "link", "set", "eth0", "up");
    ip("-n", namespace, "link", "set", "lo", "up");
    nft(namespace, ["add", "table", "ip", TABLE]);
    this.#nft(name, "add", "chain", "{ type filter hook output priority 0; }");
    const hook = `{ type filter hook ingress device ${port} priority 0; }`;
    nft(HUB, ["add", "chain", "netdev", TABLE, port, hook]);
  }

  #drop(name: string, match: readonly string[]): void {
    this.#nft(name, "add", "rule", ...match, "drop");
  }

  #nft(name: string, action: string, object: string, ...rest: string[]): void {
    const { namespace = "" } = this.location(name);
    nft(namespace, [action, object, "ip", TABLE, "out", ...rest]);
  }

  #remove(): void {
    // The other veth pairs are deleted together with their namespaces.
    run("ip", ["link", "del", OUTSIDE]);
    run("ip", ["netns", "del", HUB]);
    for (const name of this.#names) {
      const location = this.location(name);
      run("ip", ["netns", "del", location.namespace ?? ""]);
      run("rm", ["-rf", netnsConfigDirectory(location)]);
    }
  }
}

/**
 * Returns the directory whose files `ip netns exec` mounts over those in /etc.
 */
function netnsConfigDirectory({ namespace = "" }: NetworkLocation): string {
  return `/etc/netns/${namespace}`;
}

/**
 * Returns the test requirement for the programs and privileges that `Network`
 * needs.
 */
export function isolatedNetwork(): Requirement {
  return {
    name: "network namespaces with nftables",
    isMet: canFilterPackets(),
    remedy: "run the test as root, apt-get install iproute2 nftables",
  };
}

function canFilterPackets(): boolean {
  const namespace = `plog-t${ID}`;
  if (!succeeds("ip", ["netns", "add", namespace])) return false;
  const addTable = ["netns", "exec", namespace, "nft", "add", "table"];
  const hasNft = ["ip", "netdev"]
    .every((family) => succeeds("ip", [...addTable, family, TABLE]));
  ip("netns", "del", namespace);
  return hasNft;
}

function ip(...args: string[]): void {
  mustRun("ip", args);
}

function nft(namespace: string, args: readonly string[]): void {
  mustRun("ip", ["netns", "exec", namespace, "nft", ...args]);
}

function mustRun(command: string, args: readonly string[]): void {
  const { success, reason } = run(command, args);
  if (!success) throw new Error(`${command} ${args.join(" ")}: ${reason}`);
}

function run(command: string, args: readonly string[]) {
  const output = new Deno.Command(command, { args: [...args] }).outputSync();
  const reason = new TextDecoder().decode(output.stderr);
  return { success: output.success, reason };
}
