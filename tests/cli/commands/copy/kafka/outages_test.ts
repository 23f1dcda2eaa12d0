/** Tests that a copy waits for an outage of its source, but only once. */
import assert from "node:assert/strict";
import { ClusterCopy } from "../../../../../cli/commands/copy/kafka/cluster_copy.ts";
import { runCopy } from "../../../../../cli/commands/copy/kafka/copy_from_kafka.ts";
import { Reporter } from "../../../../../cli/commands/copy/kafka/report.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches } from "./copy_fixture.ts";
import { ModelSource } from "./model_source.ts";

Deno.test("a copy tries no verdict after its whole source has timed out", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  source.add("frozen", batches(0, 3));
  const end = new AbortController();
  const copy = new ClusterCopy(
    { source, target: cluster.client, signal: end.signal },
    await source.fetchMetadata(),
    { selection: "frozen", outageMsMax: 100 },
  );
  const fail = () =>
    Promise.reject(new ProglogError("unavailable", "no response"));
  copy.transfer = () => {
    source.fetchMetadata = fail;
    return Promise.resolve();
  };
  copy.verify = () => assert.fail("it waits again for the verdict");
  await assert.rejects(
    runCopy(copy).finally(() => end.abort()),
    /no response/,
  );
});

Deno.test("a copy waits for a partition that fails just before the verdict", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  source.add("late", batches(0, 3));
  const end = new AbortController();
  const copy = new ClusterCopy(
    { source, target: cluster.client, signal: end.signal },
    await source.fetchMetadata(),
    { selection: "late", outageMsMax: 10_000, quietMs: 0 },
  );
  const [findStaleGroups, send] = [copy.findStaleGroups, source.send];
  copy.findStaleGroups = () => {
    copy.findStaleGroups = findStaleGroups;
    source.send = (api, ...rest) => {
      if (api.name !== "ListOffsets") return send.call(source, api, ...rest);
      source.send = send;
      return Promise.reject(new ProglogError("unavailable", "no leader"));
    };
    return Promise.resolve();
  };
  const running = runCopy(copy, new Reporter(copy, () => {}));
  assert.equal(await running.finally(() => end.abort()), 0);
});
