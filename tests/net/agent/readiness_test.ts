/** Tests which failures make a node unready, using a virtual clock. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import { Readiness } from "../../../net/agent/readiness.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** A period long enough for gossip to detect failed nodes. */
const FAILURE_DETECTION_MS = 30_000;

type Node = Awaited<ReturnType<typeof newNode>>;

/** Creates a fake node whose quorum and disk state the test controls. */
function newNode() {
  const time = new VirtualTime();
  const lines: string[] = [];
  const node = {
    time,
    lines,
    isServing: false,
    isDraining: false,
    tags: {},
    members: [] as MemberView[],
    hasQuorum: true,
    behindCount: 0,
    expiryMs: undefined,
    certificateProblem: undefined,
    expiredCount: 0,
    replica: {
      leadership: { leaderId: "a" as string | undefined },
      fencedError: undefined as ProglogError | undefined,
      stats: { appendBlocked: "", gap: undefined },
      readBarrier: () =>
        node.hasQuorum
          ? Promise.resolve()
          : Promise.reject(new ProglogError("unavailable", "No leader")),
    },
    loseQuorum() {
      node.hasQuorum = false;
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
    waitReason: () => undefined,
    onFallingBehind: () => void node.behindCount++,
    certificateExpiryMs: () => node.expiryMs,
    certificateProblem: () => node.certificateProblem,
    onCertificateExpired: () => void node.expiredCount++,
    isDraining: () => node.isDraining,
    members: () => node.members,
    advertise: (tags) => {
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

Deno.test("Readiness reports a full disk but keeps the node ready", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
    node.replica.stats = { appendBlocked: "Cannot append: the disk is full" };
    await node.time.run(FAILURE_DETECTION_MS);
    assert.equal(node.isServing, true);
    assert.deepEqual(node.failed(), ["disk_writable"]);
    assert.match(node.lines.at(-1) ?? "", /disk_writable: .*the disk is full/);
  });
});

Deno.test("Readiness keeps all nodes ready when the cluster loses its quorum", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    node.members = [member("a"), member("b"), member("c")];
    await node.time.run(2_000);
    node.loseQuorum();
    // After a delay, gossip reports that b has failed and that c is stale too.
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

Deno.test("Readiness marks a partitioned node unready until it catches up", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    node.members = [member("a"), member("b"), member("c")];
    await node.time.run(2_000);
    node.loseQuorum();
    await node.time.run(FAILURE_DETECTION_MS);
    assert.equal(node.isServing, false);
    node.hasQuorum = true;
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
  });
});

Deno.test("Readiness keeps a newly started node unready until it catches up", async () => {
  await withNode(async (node) => {
    node.loseQuorum();
    await node.readiness.start();
    await node.time.run(2 * FAILURE_DETECTION_MS);
    assert.equal(node.isServing, false);
    node.hasQuorum = true;
    await node.time.run(2_000);
    assert.equal(node.isServing, true);
  });
});

Deno.test("Readiness marks a fenced node unready immediately", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(2_000);
    node.replica.fencedError = new ProglogError(
      "unavailable",
      "It was copied",
    );
    await node.time.run(1_000);
    assert.equal(node.isServing, false);
    assert.ok(node.failed().includes("not_fenced"));
  });
});

Deno.test("Readiness reports a follower that hears its leader but stays stale", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(2_000);
    node.replica.isLeader = true;
    node.hasQuorum = false;
    await node.time.run(5_000);
    assert.equal(node.behindCount, 0);
    node.replica.isLeader = false;
    await node.time.run(2_000);
    assert.ok(node.behindCount > 0);
  });
});

Deno.test('Readiness logs only "ready" for a normal start', async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    await node.time.run(5_000);
    assert.deepEqual(node.lines.map((line) => line.slice(30)), ["ready\n"]);
  });
});

Deno.test("Readiness logs the failing checks of a start without a leader", async () => {
  await withNode(async (node) => {
    node.loseQuorum();
    await node.readiness.start();
    await node.time.run(5_000);
    assert.match(node.lines.join(""), /not ready problem="leader_known/);
  });
});

Deno.test("Readiness reports an unusable certificate, and gives up leadership only for an expired one", async () => {
  await withNode(async (node) => {
    await node.readiness.start();
    node.certificateProblem = "it lacks the purpose clientAuth";
    await node.time.run(2_000);
    assert.deepEqual(node.failed(), ["certificate_usable"]);
    assert.deepEqual([node.isServing, node.expiredCount], [true, 0]);
    node.expiryMs = node.time.wallMs();
    await node.time.run(2_000);
    assert.equal(node.isServing, false);
    assert.deepEqual(node.tags, { cert: "expired" });
    // The other nodes may have the same expiry, which gossip has yet to report.
    assert.equal(node.expiredCount, 0);
    await node.time.run(2_000);
    assert.ok(node.expiredCount > 0);
  });
});

Deno.test("Readiness advertises a drain until it ends", async () => {
  const node = newNode();
  await node.readiness.start();
  for (const isDraining of [true, false]) {
    node.isDraining = isDraining;
    node.readiness.update();
    assert.equal("drained" in node.tags, isDraining);
  }
  await node.readiness.stop();
});
