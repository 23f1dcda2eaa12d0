/** Which failures take a node out of service, on a simulated clock. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import { Readiness } from "../../../net/agent/readiness.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** After this long gossip knows which nodes are gone. */
const GOSSIP_KNOWS_MS = 30_000;

type Node = Awaited<ReturnType<typeof newNode>>;

/** A node whose cluster and disk the test breaks. */
function newNode() {
  const time = new VirtualTime();
  const lines: string[] = [];
  const node = {
    time,
    lines,
    isServing: false,
    tags: {},
    members: [] as MemberView[],
    answers: true,
    replica: {
      leadership: { leaderId: "a" as string | undefined },
      fenced: undefined as ProglogError | undefined,
      facts: { appendBlocked: "", gap: undefined },
      readBarrier: () =>
        node.answers
          ? Promise.resolve()
          : Promise.reject(new ProglogError("unavailable", "No leader")),
    },
    loseQuorum() {
      node.answers = false;
      node.replica.leadership.leaderId = undefined;
    },
  };
  const readiness = new Readiness({
    host: {
      clock: time,
      scheduler: time,
      logger: createLogger({
        level: "info",
        format: "text",
        write: (line) => lines.push(line),
      }),
      fail: (cause) => assert.fail(String(cause)),
    },
    nodeName: "a",
    replica: () => node.replica,
    waitsBecause: () => undefined,
    certificateEndsMs: () => undefined,
    isDraining: () => false,
    members: () => node.members,
    tell: (tags) => {
      node.tags = tags;
    },
    onChange: (isReady) => {
      node.isServing = isReady;
    },
  });
  const failed = () =>
    readiness.checks.filter(({ problem }) => problem !== undefined)
      .map(({ name }) => name);
  return Object.assign(node, { readiness, failed });
}

async function withNode(test: (node: Node) => Promise<void>): Promise<void> {
  const node = newNode();
  try {
    await test(node);
  } finally {
    await node.readiness.stop();
  }
}

function member(
  name: string,
  tags = {},
  status: MemberView["status"] = "alive",
): MemberView {
  return {
    name,
    status,
    tags: { node_id: `id-${name}`, ...tags },
    host: "127.0.0.1",
    port: 8401,
    sinceMs: 0,
  };
}

Deno.test("Readiness keeps a node with a full disk in service, and says that it is full", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
    node.replica.facts = { appendBlocked: "Cannot append: the disk is full" };
    await node.time.run(GOSSIP_KNOWS_MS);
    assert.equal(node.isServing, true);
    assert.deepEqual(node.failed(), ["disk_writable"]);
    assert.match(node.lines.at(-1) ?? "", /disk_writable: .*the disk is full/);
  });
});

Deno.test("Readiness keeps all nodes in service when the cluster has lost its quorum", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    node.members = [member("a"), member("b"), member("c")];
    await node.time.run(2_000);
    node.loseQuorum();
    // Gossip needs a while to see that one is gone; the other is as badly off.
    await node.time.run(5_000);
    node.members = [
      member("a", node.tags),
      member("b", {}, "failed"),
      member("c", node.tags),
    ];
    for (let n = 0; n < 60; n++) {
      await node.time.run(1_000);
      assert.equal(node.isServing, true, `after ${n} s`);
    }
    assert.deepEqual(node.failed(), ["leader_known", "caught_up"]);
  });
});

Deno.test("Readiness takes a node out of service that is cut off while others serve, until it has caught up", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    node.members = [member("a"), member("b"), member("c")];
    await node.time.run(2_000);
    node.loseQuorum();
    await node.time.run(GOSSIP_KNOWS_MS);
    assert.equal(node.isServing, false);
    node.answers = true;
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
  });
});

Deno.test("Readiness holds a started node back until it has caught up, whatever the others do", async () => {
  await withNode(async (node) => {
    node.loseQuorum();
    await node.readiness.start();
    await node.time.run(2 * GOSSIP_KNOWS_MS);
    assert.equal(node.isServing, false);
    node.answers = true;
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
  });
});

Deno.test("Readiness takes a fenced node out of service at once", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(2_000);
    node.replica.fenced = new ProglogError(
      "unavailable",
      "It was copied",
    );
    await node.time.run(1_000);
    assert.equal(node.isServing, false);
    assert.ok(node.failed().includes("not_fenced"));
  });
});
