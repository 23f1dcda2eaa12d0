/** Runs the Kafka failover scenario at a small scale. */
import { Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { runFailover } from "./kafka/failover.ts";
import { confluentKafka } from "./programs.ts";

testWith(
  confluentKafka(),
  "Kafka clients lose, duplicate and reorder no record while leaders and a consumer are killed",
  () =>
    Workspace.use(async (workspace) => {
      await runFailover(workspace, {
        recordCount: 20_000,
        rate: 5_000,
        kills: ["leader", "leader", "consumer", "leader"],
      });
    }),
);
