/**
 * Sends the same requests to Apache Kafka and to proglog, and compares the responses.
 * `TEST_KAFKA_PORT` selects a broker that already runs on loopback, and
 * `TEST_KAFKA_APIS` a comma-separated list of APIs.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { RECORD_BYTES_DEFAULT } from "../../../core/limits.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  agentOptions,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK } from "../../support/kafka_client.ts";
import { testWith } from "../../support/requirements.ts";
import { IS_FULL_SIZE } from "../../support/scale.ts";
import { REPLAY_HINT } from "../../support/seed.ts";
import { startKafkaBroker } from "../jvm/kafka_broker.ts";
import { KAFKA_VERSION, kafkaJars } from "../jvm/maven.ts";
import { loadSchemas } from "./codec.ts";
import {
  compare,
  type Difference,
  formatDifferences,
  listClaims,
  matchRow,
} from "./compare.ts";
import { DIFFERENCES } from "../../../scripts/gen/kafka_differences.ts";
import { CLUSTER_SCENARIOS } from "./scenarios/cluster.ts";
import { CONSUMER_SCENARIOS } from "./scenarios/consumer_groups.ts";
import { FETCH_SESSION_SCENARIOS } from "./scenarios/fetch_sessions.ts";
import { GROUP_SCENARIOS } from "./scenarios/groups.ts";
import { RECORD_SCENARIOS } from "./scenarios/records.ts";
import { SHARE_GROUP_SCENARIOS } from "./scenarios/share_groups.ts";
import { SHARE_RECORD_SCENARIOS } from "./scenarios/share_records.ts";
import { TOPIC_SCENARIOS } from "./scenarios/topics.ts";
import { TRANSACTION_SCENARIOS } from "./scenarios/transactions.ts";
import { USER_SCENARIOS } from "./scenarios/users.ts";
import {
  listVersions,
  type Observation,
  type Scenario,
  Session,
  type Target,
} from "./session.ts";

const SHARE_SCENARIOS = [...SHARE_GROUP_SCENARIOS, ...SHARE_RECORD_SCENARIOS];
const SCENARIOS = [
  ...CONSUMER_SCENARIOS,
  ...GROUP_SCENARIOS,
  ...SHARE_SCENARIOS,
  ...TRANSACTION_SCENARIOS,
  ...RECORD_SCENARIOS,
  ...FETCH_SESSION_SCENARIOS,
  ...TOPIC_SCENARIOS,
  ...USER_SCENARIOS,
  ...CLUSTER_SCENARIOS,
];
const JARS = kafkaJars();
const RUNNING_PORT = Deno.env.get("TEST_KAFKA_PORT");
const SELECTED_APIS = Deno.env.get("TEST_KAFKA_APIS")?.split(",");
const CONCURRENT_RUNS = 8;

/** A request that both brokers have answered. */
interface Comparison {
  readonly api: string;
  readonly version: number;
  readonly differences: readonly Difference[];
}

testWith(
  JARS,
  "the Kafka port responds like Apache Kafka, except for the intended differences",
  async () => {
    const schemas = await loadSchemas(
      join(JARS.directory, `kafka-clients-${KAFKA_VERSION}.jar`),
    );
    await using broker = RUNNING_PORT ? undefined : await startKafkaBroker({
      settings: {
        "group.initial.rebalance.delay.ms": 0,
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
      },
    });
    const kafkaPort = broker?.port ?? Number(RUNNING_PORT);
    await withKafkaPort(
      {},
      (port) =>
        withKafkaPort(
          { kafkaDefaults: true },
          (defaultsPort) =>
            withTlsPort(async (secure) => {
              const versions = await listVersions(schemas, port);
              for (const api of SELECTED_APIS ?? []) {
                assert(versions.has(api), `${api} is not advertised`);
              }
              const { comparisons, failures } = await runScenarios([
                { kind: "kafka", port: kafkaPort, schemas, versions },
                { kind: "proglog", port, schemas, versions },
                {
                  kind: "proglog --kafka-defaults",
                  port: defaultsPort,
                  schemas,
                  versions,
                },
                { kind: "proglog", ...secure, schemas, versions },
              ]);
              console.log(summarize(comparisons));
              const problems = [
                ...failures,
                ...checkCoverage(versions, comparisons),
                ...checkTable(
                  comparisons.flatMap(({ differences }) => differences),
                ),
              ];
              assert(
                problems.length === 0,
                ["Values are Kafka / proglog.", ...problems, REPLAY_HINT].join(
                  "\n",
                ),
              );
            }),
        ),
    );
  },
);

async function withKafkaPort(
  overrides: object,
  run: (port: number) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-differential-" });
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    kafkaAddress: KAFKA_LOOPBACK,
    recordBytesMax: RECORD_BYTES_DEFAULT,
    messageBytesMax: 2 * RECORD_BYTES_DEFAULT,
    ...overrides,
  };
  try {
    await withAgent(options, ({ agent }) => run(agent.kafkaPort!));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Runs an agent with TLS, and passes the credentials of `root`. */
async function withTlsPort(
  run: (target: Pick<Target, "port" | "tls">) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-differential-" });
  try {
    initSecurityFiles({ directory });
    const [ca, cert, key] = ["ca", "root-client", "root-client-key"].map((
      name,
    ) => Deno.readTextFileSync(join(directory, `${name}.pem`)));
    await withKafkaPort(
      agentOptions(directory, tlsSecurity(directory)),
      (port) => run({ port, tls: { caCerts: [ca], cert, key } }),
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function isSelected(api: string): boolean {
  return SELECTED_APIS?.includes(api) ?? true;
}

/** Runs all rounds of the selected scenarios. The first target is Kafka. */
async function runScenarios(
  targets: readonly Target[],
): Promise<{ comparisons: Comparison[]; failures: string[] }> {
  const queue = SCENARIOS.flatMap((scenario) => {
    const counts = scenario.apis.filter(isSelected).map((api) =>
      targets[0]!.versions.get(api)?.length ?? 0
    );
    return listRounds(scenario, Math.max(0, ...counts))
      .map((round) => ({ scenario, round }));
  }).values();
  const comparisons: Comparison[] = [];
  const failures = new Map<Scenario, string>();
  await Promise.all(Array.from({ length: CONCURRENT_RUNS }, async () => {
    for (const { scenario, round } of queue) {
      if (failures.has(scenario)) continue;
      try {
        const expected = await observe(scenario, round, targets[0]!);
        const agents = scenario.needsTls
          ? targets.filter(({ tls }) => tls)
          : targets.slice(1, scenario.dependsOnDefaults ? 3 : 2);
        for (const target of agents) {
          comparisons.push(
            ...compareRuns(
              expected,
              await observe(scenario, round, target),
              target,
            ),
          );
        }
      } catch (error) {
        failures.set(
          scenario,
          `Round ${round} of "${scenario.name}" failed: ${Deno.inspect(error)}`,
        );
      }
    }
  }));
  return {
    comparisons: comparisons.filter(({ api }) => isSelected(api)),
    failures: [...failures.values()],
  };
}

/**
 * Returns the rounds to run out of `count`. The small size has the first and the
 * last, except in the scenarios of share groups, whose APIs have few versions.
 */
function listRounds(scenario: Scenario, count: number): number[] {
  const rounds = Array.from({ length: count }, (_, round) => round);
  if (IS_FULL_SIZE || SHARE_SCENARIOS.includes(scenario)) return rounds;
  return rounds.filter((round) => round === 0 || round === count - 1);
}

async function observe(
  scenario: Scenario,
  round: number,
  target: Target,
): Promise<Map<string, Observation>> {
  await using session = new Session(target, round);
  await session.start();
  await scenario.run(session);
  return session.observations;
}

function compareRuns(
  expected: Map<string, Observation>,
  actual: Map<string, Observation>,
  target: Target,
): Comparison[] {
  const hasKafkaDefaults = target.kind === "proglog --kafka-defaults";
  return [...new Map([...expected, ...actual])].map((
    [key, { api, version, name }],
  ) => ({
    api,
    version,
    differences: compare(expected.get(key)?.response, actual.get(key)?.response)
      .map((field) => ({ ...field, api, version, name, hasKafkaDefaults })),
  }));
}

function summarize(comparisons: readonly Comparison[]): string {
  const apis = new Set(comparisons.map(({ api }) => api));
  const differing = comparisons.filter(({ differences }) =>
    differences.length > 0
  );
  const inCode = differing.filter(({ differences }) =>
    differences.some(({ path }) => /[eE]rrorCode$/.test(path))
  );
  return `${comparisons.length} requests of ${apis.size} APIs: ${differing.length} responses differ, ${inCode.length} in an error code. The table has ${DIFFERENCES.length} rows.`;
}

/** Lists the advertised versions that no case has used. The small size needs only the newest. */
function checkCoverage(
  versions: Target["versions"],
  comparisons: readonly Comparison[],
): string[] {
  const covered = new Set(
    comparisons.map(({ api, version }) => `${api} ${version}`),
  );
  return [...versions].filter(([api]) => isSelected(api)).flatMap(
    ([api, all]) => {
      const required = IS_FULL_SIZE ? all : [Math.max(...all)];
      const missing = required.filter((version) =>
        !covered.has(`${api} ${version}`)
      );
      return missing.length > 0 ? [`No case for ${api} v${missing}`] : [];
    },
  );
}

/**
 * Lists the differences without a row. At full size, it also lists the parts of rows
 * without a difference.
 */
function checkTable(differences: readonly Difference[]): string[] {
  const unexplained = new Set(differences);
  const staleRows = DIFFERENCES.flatMap((row) => {
    const stale = new Set(listClaims(row));
    for (const difference of differences) {
      for (const claim of matchRow(row, difference)) {
        stale.delete(claim);
        unexplained.delete(difference);
      }
    }
    return IS_FULL_SIZE && stale.size > 0 && row.apis.every(isSelected)
      ? [
        `Stale in the row "${row.reason.slice(0, 50)}": ${
          [...stale].join("; ")
        }`,
      ]
      : [];
  });
  return [...formatDifferences([...unexplained]), ...staleRows];
}
