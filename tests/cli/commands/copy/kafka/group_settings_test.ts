/** Tests the notice about the settings of a group, which a copy leaves out. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../../core/errors.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";

Deno.test("a copy and the settings of groups", async (t) => {
  await using cluster = await TestCluster.start();
  const { source } = createFixture(cluster);
  source.add("orders", batches(0, 3));
  source.groups.set("billing", new Map([["orders/0", 2]]));
  for (const group of ["billing", "unrelated"]) {
    source.groupConfigs.set(group, { "consumer.session.timeout.ms": "55000" });
  }
  const listNotices = async (selection) => {
    const sides = { source, client: cluster.client };
    const { exitCode, problems } = await runOnce(sides, { selection });
    assert.equal(exitCode, 0);
    return problems.map(({ name, message }) => `${name}: ${message}`);
  };

  await t.step("names those of the groups that it copies", async () => {
    const [notice, ...others] = await listNotices("orders");
    assert.match(notice, /^billing: .*timeout.ms=55000.*groups set billing/);
    assert.deepEqual(others, []);
  });

  await t.step("names those of all groups if it selects all", async () => {
    assert.equal((await listNotices("*")).length, 2);
  });

  await t.step("gives its verdict if the source cannot list them", async () => {
    const send = source.send.bind(source);
    source.send = (api, ...rest) =>
      api.name === "ListConfigResources"
        ? Promise.reject(new ProglogError("invalid_argument", "no version"))
        : send(api, ...rest);
    assert.deepEqual(await listNotices("orders"), []);
  });
});
