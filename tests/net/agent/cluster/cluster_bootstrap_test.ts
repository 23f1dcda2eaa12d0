/** Tests that a node's agreement to the initial voters survives a restart. */
import assert from "node:assert/strict";
import { makeDirectoryDurably } from "../../../../core/disk/directories.ts";
import type { MemberView } from "../../../../core/swim/serf/events.ts";
import { createNodeTags } from "../../../../core/membership/node_view.ts";
import {
  computeVoterChecksum,
  TAG_EXPECT,
  TAG_FIRST_VOTERS,
} from "../../../../net/agent/cluster/bootstrap_rules.ts";
import { ClusterBootstrap } from "../../../../net/agent/cluster/cluster_bootstrap.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";

const DIRECTORY = "/data";
const ADDRESS = { host: "10.0.0.1", port: 8400 };
/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };

/**
 * Returns members that agree on the initial voters. The first letter of an ID
 * is the node's name.
 */
function agreed(...ids: readonly string[]): MemberView[] {
  const create = (checksum: string) =>
    ids.map((id): MemberView => ({
      ...{ ...ADDRESS, name: id[0]!, status: "alive", sinceMs: 0 },
      tags: {
        ...createNodeTags({ id, rpcAddress: "10.0.0.1:8400", clusterId: "" }),
        [TAG_EXPECT]: "3",
        [TAG_FIRST_VOTERS]: checksum,
      },
    }));
  const view = { nodeId: "", nowMs: 0, isAuthenticated: () => true };
  return create(computeVoterChecksum(3, { ...view, members: create("") }));
}

/** The node "c", with an empty Raft log and --bootstrap-expect 3. */
class TestNode {
  readonly disk = new MemoryDisk();
  readonly warnings: string[] = [];
  nowMs = 0;
  onTagsChanged = () => {};
  bootstrap = this.#start();
  #members: readonly MemberView[] = [];

  static async create(): Promise<TestNode> {
    const node = new TestNode();
    await makeDirectoryDurably(node.disk, DIRECTORY);
    return node;
  }

  restart(): void {
    this.disk.crash(LOSE_UNSYNCED);
    this.bootstrap = this.#start();
  }

  /** Reports whether the node bootstraps when gossip lists `members`. */
  async discover(members: readonly MemberView[]): Promise<boolean> {
    this.#members = members;
    const clusterId = await this.bootstrap.tryBootstrap({
      nodeId: "c",
      status: () => ({ lastIndex: 0 }),
      bootstrap: () => Promise.resolve({ ok: true }),
    } as never);
    return clusterId !== undefined;
  }

  #start(): ClusterBootstrap {
    return new ClusterBootstrap({
      options: {
        nodeName: "c",
        dataDirectory: DIRECTORY,
        bootstrapExpect: 3,
        bindAddress: ADDRESS,
        rpcAddress: ADDRESS,
        joinSeeds: [],
      },
      host: {
        disk: this.disk,
        clock: { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs },
        logger: { info() {}, warn: (text: string) => this.warnings.push(text) },
      },
      gossip: () => ({
        members: () => this.#members,
        unresponsiveSeedCount: 0,
      }),
      rpcAddress: () => "10.0.0.1:8400",
      peers: { isAuthenticated: () => true },
      onTagsChanged: () => this.onTagsChanged(),
    } as never);
  }
}

/** Returns a node that agreed to the voters a, c and d, and then restarted. */
async function restartAfterAgreement(): Promise<TestNode> {
  const node = await TestNode.create();
  assert.equal(await node.discover(agreed("a", "c", "d")), false);
  node.restart();
  return node;
}

Deno.test("tryBootstrap() waits two minutes after a restart for a voter that it agreed to", async () => {
  const node = await restartAfterAgreement();
  for (const nowMs of [500_000, 619_999]) {
    node.nowMs = nowMs;
    assert.equal(await node.discover(agreed("c", "d", "g")), false);
    assert.equal(
      node.bootstrap.waitReason,
      "a has failed, and may be back soon",
    );
  }
  node.nowMs = 620_000;
  assert.equal(await node.discover(agreed("c", "d", "g")), true);
});

Deno.test("tryBootstrap() advertises the same voters after a restart", async () => {
  const node = await restartAfterAgreement();
  await node.discover(agreed("b", "c", "g"));
  assert.equal(
    node.bootstrap.tags[TAG_FIRST_VOTERS],
    agreed("a", "b", "c")[0]!.tags[TAG_FIRST_VOTERS],
  );
});

Deno.test("tryBootstrap() does not wait for a voter that returned with a new ID", async () => {
  const node = await TestNode.create();
  // The others have not agreed yet, so the node stores its choice and waits.
  await node.discover(["c", "d1", "e"].flatMap((id) => agreed(id)));
  assert.notEqual(node.bootstrap.tags[TAG_FIRST_VOTERS], "");
  node.restart();
  assert.equal(await node.discover(agreed("c", "d2", "e")), true);
});

Deno.test("tryBootstrap() advertises its agreement only after it is durable", async () => {
  const node = await TestNode.create();
  node.onTagsChanged = () => {
    node.onTagsChanged = () => {};
    node.restart();
  };
  await node.discover(agreed("a", "c", "d"));
  assert.equal(await node.discover(agreed("c", "d", "g")), false);
});

Deno.test("tryBootstrap() agrees to no voters while the disk is full", async () => {
  const node = await TestNode.create();
  node.disk.setFreeBytes(0);
  await node.discover(agreed("a", "c", "d"));
  assert.equal(node.bootstrap.tags[TAG_FIRST_VOTERS], "");
  assert.deepEqual(node.warnings, ["cannot save the first voters"]);
  node.disk.setFreeBytes(1_000_000);
  await node.discover(agreed("a", "c", "d"));
  assert.notEqual(node.bootstrap.tags[TAG_FIRST_VOTERS], "");
});

Deno.test("tryBootstrap() logs and ignores a corrupt file of first voters", async () => {
  const node = await restartAfterAgreement();
  const path = `${DIRECTORY}/first_voters`;
  node.disk.put(path, node.disk.contentOf(path).slice(0, -2));
  assert.equal(await node.discover(agreed("c", "d", "g")), true);
  assert.deepEqual(node.warnings, [
    "ignoring the corrupt file of first voters",
  ]);
});

Deno.test("tryBootstrap() stores one choice at a time while the members change", async () => {
  for (let stride = 1; stride <= 8; stride++) {
    const node = await TestNode.create();
    const calls: Promise<boolean>[] = [];
    for (let n = 0; n < 40; n++) {
      calls.push(node.discover(agreed("a", "c", `d${n}`)));
      for (let step = 0; step < stride; step++) await Promise.resolve();
    }
    await Promise.all(calls);
    assert.equal(
      node.bootstrap.tags[TAG_FIRST_VOTERS],
      agreed("a", "c", "d39")[0]!.tags[TAG_FIRST_VOTERS],
    );
  }
});
