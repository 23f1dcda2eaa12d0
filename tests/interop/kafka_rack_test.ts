/** Tests that librdkafka fetches from the follower in its rack (KIP-392). */
import assert from "node:assert/strict";
import { until, Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { LoadProcess, runLoad } from "./kafka/load.ts";
import { confluentKafka } from "./programs.ts";

const TIMEOUT_MS = 120_000;

testWith(
  confluentKafka(),
  "a consumer reads from the follower in its rack, and from the leader after that is killed",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3, {
        args: (name) => [`--kafka-rack=${name}`],
      });
      const [rack] = cluster.nodes.others(await cluster.nodes.leader());
      const load = { settings: cluster.withCertificate(), topic: "orders" };
      await runLoad("create", { ...load, partitions: 1 });
      const settings = { ...load.settings, "client.rack": rack };
      const offsets: number[] = [];
      let port = 0;
      await using consumer = new LoadProcess(
        "locate",
        { ...load, settings },
        ([kind, value]) => {
          if (kind === "port") port = Number(value);
          else offsets.push(Number(value));
        },
      );
      const produceAndConsume = async (total: number) => {
        await runLoad("fill", { ...load, partitions: 1, batch: 2, count: 2 });
        await until("the records", () => offsets.length >= total, TIMEOUT_MS);
      };
      await until(
        "the redirect",
        () => port === cluster.ports.get(rack),
        TIMEOUT_MS,
      );
      await produceAndConsume(2);
      await cluster.nodes.agent(rack).stop("SIGKILL");
      await produceAndConsume(4);
      await consumer.finish();
      assert.deepEqual(offsets, [0, 1, 2, 3]);
    }),
);
