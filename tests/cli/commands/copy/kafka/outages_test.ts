/** Tests that a copy waits for an outage of its source, but only once. */
import assert from "node:assert/strict";
import { ClusterCopy } from "../../../../../cli/commands/copy/kafka/cluster_copy.ts";
import { runCopy } from "../../../../../cli/commands/copy/kafka/copy_from_kafka.ts";
import { Reporter } from "../../../../../cli/commands/copy/kafka/report.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import { nonBlocking } from "../../../../../net/os/nonblocking.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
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

Deno.test("a copy reports an outage that follows a recovery", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  source.add("flapping", batches(0, 3));
  const end = new AbortController();
  const copy = new ClusterCopy(
    { source, target: cluster.client, signal: end.signal },
    await source.fetchMetadata(),
    { selection: "flapping", outageMsMax: 10_000, quietMs: 0 },
  );
  // The rounds fail twice, succeed without a record, and fail again.
  const rounds = ["fail", "fail", "idle", "fail"];
  const { transfer } = copy;
  copy.transfer = (isDone) => {
    const round = rounds.shift();
    if (round === undefined) return transfer.call(copy, isDone);
    if (round === "idle") return Promise.resolve();
    return Promise.reject(new ProglogError("unavailable", "no response"));
  };
  let stderr = "";
  const { write } = nonBlocking;
  nonBlocking.write = (_, bytes) => {
    stderr += new TextDecoder().decode(bytes);
    return new Uint8Array();
  };
  await runCopy(copy, new Reporter(copy, () => {})).finally(() => {
    nonBlocking.write = write;
    end.abort();
  });
  assert.equal(stderr.match(/no response\. Retrying/g).length, 2);
  assert.equal(stderr.match(/the outage has ended/g).length, 2);
});

Deno.test("a verdict does not call a partition equal that the copy could not read", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  const [, offline] = source.add("half", batches(0, 3), batches(0, 3));
  offline.leaderId = -1;
  const end = new AbortController();
  const copy = new ClusterCopy(
    { source, target: cluster.client, signal: end.signal },
    await source.fetchMetadata(),
    { selection: "half", outageMsMax: 100, quietMs: 0 },
  );
  let output;
  const reporter = new Reporter(copy, (...args) => output = args);
  assert.equal(await runCopy(copy, reporter).finally(() => end.abort()), 1);
  const [{ partitions }, [line]] = output;
  assert.match(partitions[1].error, /Cannot read partition 1 of topic half/);
  assert.match(line, /1 of 2 .*equal, as far as/);
});

Deno.test("a share group whose topics cannot be read blocks no switch", async () => {
  await using cluster = await TestCluster.start();
  const { source, run } = createFixture(cluster);
  source.groupType = "share";
  source.groups.set("packers", new Map());
  // Its state has another coordinator, and Kafka 4.0 lacks the request.
  for (const code of ["unavailable", "invalid_argument"]) {
    source.add(code, batches(0, 3));
    source.send = (api, ...rest) =>
      api.name === "DescribeShareGroupOffsets"
        ? Promise.reject(new ProglogError(code, "no response"))
        : ModelSource.prototype.send.call(source, api, ...rest);
    assert.match(await run(code), /^can_switch\npackers: .*share group/i);
  }
});
