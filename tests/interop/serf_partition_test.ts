/**
 * Partitions a gossip cluster of three proglog nodes and three Serf agents
 * across two network namespaces. Each side must see the other as failed, and
 * all six must converge after the link is restored. Requires `serf`, `ip` and
 * root.
 */
import assert from "node:assert/strict";
import { GossipProcess, type Table } from "../support/gossip_process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { SerfAgent, until } from "../support/serf_agent.ts";
import { THREAD_ID } from "../support/thread_id.ts";
import { namespaces, serf } from "./programs.ts";

const ID = `${THREAD_ID % 10_000}`;
const LEFT = {
  namespace: `plog-l${ID}`,
  device: `plog-a${ID}`,
  host: "10.77.1.1",
};
const RIGHT = {
  namespace: `plog-r${ID}`,
  device: `plog-b${ID}`,
  host: "10.77.1.2",
};
const SEED = `${LEFT.host}:7001`;
const SERF_CONFIG = { reconnect_interval: "2s" };
const STATE_CHANGE_MS = 60_000;

testWith(
  allOf(serf(), namespaces()),
  "GossipNode and serf agents converge after a partition heals",
  async () => {
    makeNetwork();
    const cluster = new MixedCluster();
    try {
      await cluster.start();
      const all = ["o1", "o2", "o3", "s1", "s2", "s3"];
      await cluster.untilStatus(all, all, "alive");
      ip("-n", LEFT.namespace, "link", "set", LEFT.device, "down");
      await cluster.untilStatus(
        ["o1", "o2", "s1"],
        ["o3", "s2", "s3"],
        "failed",
      );
      await cluster.untilStatus(
        ["o3", "s2", "s3"],
        ["o1", "o2", "s1"],
        "failed",
      );
      await cluster.untilStatus(
        ["o1", "o2", "s1"],
        ["o1", "o2", "s1"],
        "alive",
      );
      ip("-n", LEFT.namespace, "link", "set", LEFT.device, "up");
      await cluster.untilStatus(all, all, "alive");
    } finally {
      await cluster.stop();
      ip("netns", "del", LEFT.namespace);
      ip("netns", "del", RIGHT.namespace);
    }
  },
);

/** Three proglog gossip nodes (o1 to o3) and three Serf agents (s1 to s3). */
class MixedCluster {
  readonly #ours = new Map<string, GossipProcess>();
  readonly #serfs = new Map<string, SerfAgent>();
  readonly #config = Deno.makeTempFileSync({ suffix: ".json" });

  async start(): Promise<void> {
    Deno.writeTextFileSync(this.#config, JSON.stringify(SERF_CONFIG));
    this.#startOurs("o1", LEFT, 7001);
    this.#startOurs("o2", LEFT, 7002);
    this.#startOurs("o3", RIGHT, 7001);
    await Promise.all([
      this.#startSerf("s1", LEFT, 7003),
      this.#startSerf("s2", RIGHT, 7002),
      this.#startSerf("s3", RIGHT, 7003),
    ]);
  }

  /** Waits until each of `watchers` shows each of `names` with `status`. */
  async untilStatus(
    watchers: readonly string[],
    names: readonly string[],
    status: string,
  ): Promise<void> {
    let tables: Table[] = [];
    const hasConverged = async () => {
      tables = await Promise.all(watchers.map((name) => this.#table(name)));
      return tables.every((table) =>
        names.every((name) => table[name] === status)
      );
    };
    try {
      await until(`${names} are ${status}`, hasConverged, STATE_CHANGE_MS);
    } catch (cause) {
      const seen = JSON.stringify(tables);
      throw new Error(`${watchers} do not agree: ${seen}`, { cause });
    }
    assert.equal(tables.length, watchers.length);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#ours.values()].map((member) => member.kill()));
    await Promise.all([...this.#serfs.values()].map((member) => member.kill()));
    Deno.removeSync(this.#config);
  }

  async #table(name: string): Promise<Table> {
    const ours = this.#ours.get(name);
    if (ours !== undefined) return ours.table;
    const members = await this.#serfs.get(name)!.members();
    return Object.fromEntries(
      members.map((member) => [member.name, member.status]),
    );
  }

  #startOurs(name: string, side: typeof LEFT, port: number): void {
    const bindAddr = `${side.host}:${port}`;
    const seeds = bindAddr === SEED ? [] : [SEED];
    const { namespace } = side;
    const options = {
      name,
      bindAddr,
      seeds,
      namespace,
      profile: "local",
    } as const;
    this.#ours.set(name, new GossipProcess(options));
  }

  async #startSerf(
    name: string,
    side: typeof LEFT,
    port: number,
  ): Promise<void> {
    const { namespace, host } = side;
    const rpcPort = port + 1000;
    const args = [`-config-file=${this.#config}`];
    const options = { name, namespace, host, port, rpcPort, args, join: SEED };
    this.#serfs.set(name, await SerfAgent.start(options));
  }
}

function makeNetwork(): void {
  ip("netns", "add", LEFT.namespace);
  ip("netns", "add", RIGHT.namespace);
  const peer = ["peer", "name", RIGHT.device, "netns", RIGHT.namespace];
  const veth = ["link", "add", LEFT.device, "type", "veth"];
  ip("-n", LEFT.namespace, ...veth, ...peer);
  for (const { namespace, device, host } of [LEFT, RIGHT]) {
    ip("-n", namespace, "addr", "add", `${host}/24`, "dev", device);
    ip("-n", namespace, "link", "set", device, "up");
    ip("-n", namespace, "link", "set", "lo", "up");
  }
}

function ip(...args: string[]): void {
  const output = new Deno.Command("ip", { args }).outputSync();
  if (output.success) return;
  const reason = new TextDecoder().decode(output.stderr);
  throw new Error(`ip ${args.join(" ")}: ${reason}`);
}
