/** Compares the ACLs of proglog with those of Apache Kafka's StandardAuthorizer. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { UNSUPPORTED_REQUESTS } from "../../net/gateway/kafka/support/unsupported_requests.ts";
import { testWith } from "../../support/requirements.ts";
import { KAFKA_VERSION, kafkaJars } from "../jvm/maven.ts";
import { withSecuredAgent, withSecuredKafka } from "./acls/brokers.ts";
import { ACL_DIFFERENCES } from "./acls/differences.ts";
import {
  type Decision,
  observeDecisions,
  observeFilters,
} from "./acls/observe.ts";
import { listRequests } from "./acls/requests.ts";
import { loadSchemas } from "./codec.ts";

const JARS = kafkaJars();
/** The APIs that precede authorization, and those that always fail. */
const EXEMPT_APIS = [
  "ApiVersions",
  "SaslHandshake",
  "SaslAuthenticate",
  ...UNSUPPORTED_REQUESTS.map(({ api }) => api.name),
];

testWith(
  JARS,
  "ACLs behave as in Apache Kafka, except for the intended differences",
  async (t) => {
    const schemas = await loadSchemas(
      join(JARS.directory, `kafka-clients-${KAFKA_VERSION}.jar`),
    );
    using stack = new DisposableStack();
    const directory = Deno.makeTempDirSync({ prefix: "proglog-acls-" });
    stack.defer(() => Deno.removeSync(directory, { recursive: true }));
    initSecurityFiles({ directory });
    await withSecuredAgent(
      directory,
      schemas,
      (proglog, proglogUser, { access }) =>
        withSecuredKafka(directory, proglog, async (kafka, kafkaUser) => {
          await t.step("every API has a request", () => {
            const covered = listRequests({}).map(([name]) => name.split(" ")[0])
              .concat(EXEMPT_APIS);
            assert.deepEqual(
              [...proglog.versions.keys()].filter((api) =>
                !covered.includes(api)
              ),
              [],
            );
          });
          const [expected, actual] = await Promise.all([
            observeDecisions(kafka, kafkaUser),
            observeDecisions(proglog, proglogUser),
          ]);
          await t.step("requests get the same decisions", () => {
            assert.deepEqual(
              compareDecisions(expected, actual, ACL_DIFFERENCES),
              [],
            );
          });
          await t.step(
            "grants-only removes the differences of ownership",
            async () => {
              await access.put({ kind: "setting", name: "grants-only" });
              const strict = await observeDecisions(proglog, proglogUser);
              const remaining = ACL_DIFFERENCES.filter((row) =>
                !row.needsOwnership
              );
              assert.deepEqual(
                compareDecisions(expected, strict, remaining),
                [],
              );
            },
          );
          await t.step("filters select the same bindings", async () => {
            const [expected, actual] = await Promise.all(
              [kafka, proglog].map(observeFilters),
            );
            assert.deepEqual(actual, expected);
          });
        }),
    );
  },
);

Deno.test("the manual states each difference from Kafka's authorizer", () => {
  const page = Deno.readTextFileSync(
    new URL("../../../docs/reference/kafka_behavior.md", import.meta.url),
  ).replace(/\s+/g, " ");
  for (const { manual } of ACL_DIFFERENCES) {
    assert(page.includes(manual), manual);
  }
});

/** Lists the differences that are not intended, and the intended ones that did not occur. */
function compareDecisions(
  expected: readonly Decision[],
  actual: readonly Decision[],
  differences: typeof ACL_DIFFERENCES,
): string[] {
  const toKey = ({ request, set }: Decision) => `${request} under "${set}"`;
  const outcomes = new Map(actual.map((item) => [toKey(item), item.outcome]));
  const intended = differences.flatMap(({ sets, outcomes }) =>
    Object.entries(outcomes).flatMap(([request, pairs]) =>
      pairs.map((pair) => ({ sets, request, pair }))
    )
  );
  const stale = new Set(intended);
  const differing = expected.filter((item) =>
    outcomes.get(toKey(item)) !== item.outcome
  );
  console.log(`${differing.length} of ${expected.length} decisions differ.`);
  return differing.flatMap((item) => {
    const pair = `${item.outcome}/${outcomes.get(toKey(item))}`;
    const row = intended.find((row) =>
      row.request === item.request && row.pair === pair &&
      row.sets.test(item.set)
    );
    if (row === undefined) return `${toKey(item)}: ${pair}`;
    stale.delete(row);
    return [];
  }).concat(
    [...stale].map(({ request, pair }) => `Stale: ${request}: ${pair}`),
  );
}
