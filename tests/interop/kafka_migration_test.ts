/**
 * Migrates from a broker of Apache Kafka to three nodes with `proglog copy`. The steps
 * share both clusters, because a broker's start is expensive.
 */
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE, scale } from "../support/scale.ts";
import { startKafkaBroker } from "./jvm/kafka_broker.ts";
import { flinkJars, kafkaJars } from "./jvm/maven.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import {
  moveConnect,
  moveFlink,
  moveStreams,
} from "./migration/applications.ts";
import { followGuide } from "./migration/guide.ts";
import {
  compareSides,
  copyUnderLoad,
  fillAndPreview,
  noteGroupSettings,
  noteSubscriptions,
  reportConflicts,
  switchClients,
} from "./migration/live_copy.ts";
import { Migration } from "./migration/migration.ts";
import { confluentKafka } from "./programs.ts";

const BROKER_SETTINGS = {
  "group.initial.rebalance.delay.ms": 0,
  "log.cleaner.backoff.ms": 500,
  // A default of the broker, which the copy must make a setting of each topic.
  "log.retention.hours": 100,
};

/** The steps of the copy of all topics. Each needs the previous one. */
const LIVE_STEPS = {
  "a dry run changes nothing": fillAndPreview,
  "the copy survives kills under running producers": copyUnderLoad,
  "both sides are equal": compareSides,
  "clients continue on proglog": switchClients,
  "conflicts are reported, and stop no other topic": reportConflicts,
  "a subscription without an offset has a note": noteSubscriptions,
  "the settings of a group have a note": noteGroupSettings,
};

/**
 * The steps that each copy the topics of one application. They repeat the copy, and
 * start several JVMs each.
 */
const APPLICATION_STEPS = scale({
  small: {},
  full: {
    "a Connect sink continues without loss or repetition": moveConnect,
    "Kafka Streams continues with its state": moveStreams,
    "Flink continues from a savepoint": moveFlink,
  },
});

testWith(
  allOf(confluentKafka(), kafkaJars(), ...IS_FULL_SIZE ? [flinkJars()] : []),
  "proglog copy migrates data and applications from Apache Kafka",
  (t) =>
    Workspace.use(async (workspace) => {
      await using broker = await startKafkaBroker({
        settings: BROKER_SETTINGS,
      });
      const cluster = await KafkaCluster.start(workspace, 3, {
        args: () => ["--kafka-defaults"],
      });
      const migration = new Migration(broker.address, cluster);
      await t.step(
        "the guide shows the real output",
        () => followGuide(migration),
      );
      for (const [name, step] of Object.entries(LIVE_STEPS)) {
        if (
          !await t.step(name, () => step(migration))
        ) break;
      }
      for (const [name, step] of Object.entries(APPLICATION_STEPS)) {
        await t.step(name, () => step(migration));
      }
    }),
);
