/** Tests a copy whose source has groups that do not show their offsets. */
import assert from "node:assert/strict";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

Deno.test("ClusterCopy and a group without readable offsets", async (t) => {
  await using cluster = await TestCluster.start();
  const { source, run } = createFixture(cluster);
  source.add("orders", batches(0, 3));

  await t.step("blocks until a denied group is granted", async () => {
    source.groups.set("billing", new Map([["orders/0", 2]]));
    source.deniedGroups.add("billing");
    assert.match(
      await run("orders"),
      /^blocked\nbilling: .*AUTHORIZATION_FAILED.*Grant Describe/,
    );
    source.deniedGroups.clear();
    assert.equal(await run("orders"), "can_switch");
  });

  await t.step("tells how a share group keeps its backlog", async () => {
    source.groups.clear();
    source.groups.set("packers", new Map());
    source.groupType = "share";
    assert.match(
      await run("orders"),
      /^can_switch\npackers: .*skips its backlog.*groups set packers 'share.auto.offset.reset=earliest/,
    );
    source.subscriptions.set("packers", ["other"]);
    assert.equal(await run("orders"), "can_switch");
  });
});
