/** Tests the ACL requests. tests/interop/differential compares filters and decisions with Kafka. */
import assert from "node:assert/strict";
import { aclRoutes } from "../../../../net/gateway/kafka/acls.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  CREATE_ACLS,
  DELETE_ACLS,
  DESCRIBE_ACLS,
} from "../../../../net/protocol/kafka/messages/acls.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";

const {
  NONE,
  INVALID_REQUEST,
  POLICY_VIOLATION,
  SECURITY_DISABLED,
  CLUSTER_AUTHORIZATION_FAILED,
} = KAFKA_ERROR;
const ANY = {
  resourceType: 1,
  resourceName: null,
  patternType: 1,
  principal: null,
  host: null,
  operation: 1,
  permissionType: 1,
};
/** The binding that allows alice to read the topic "orders". */
const ALLOW = {
  resourceType: 2,
  resourceName: "orders",
  patternType: 3,
  principal: "User:alice",
  host: "*",
  operation: 3,
  permissionType: 3,
};
const DENY = { ...ALLOW, permissionType: 2 };
/** The grant of `ALLOW`. */
const GRANT = {
  kind: "grant",
  principal: { kind: "user", name: "alice" },
  resource: { kind: "log", name: "orders", isPrefix: false },
  action: "consume",
  effect: "allow",
};

const REFUSED = [
  [{ host: "127.0.0.1" }, /host must be "\*"/],
  [{ principal: "Group:staff" }, /User:NAME/],
  [{ principal: "user:alice" }, /User:NAME/],
  [{ principal: "User:" }, /user name/],
  [{ principal: "User:ali*" }, /user name/],
  [{ principal: "User:a  b" }, /user name/],
  [{ principal: "User:CN=alice,O=shop" }, /common name/],
  [{ resourceType: 6 }, /resource type/],
  [{ resourceType: 1 }, /resource type/],
  [{ patternType: 2 }, /pattern type/],
  [{ permissionType: 1 }, /permission type/],
  [{ operation: 1 }, /operation Any/],
  [{ resourceType: 3, operation: 5 }, /Create is not supported on a Group/],
  [
    { resourceType: 4, resourceName: "kafka-cluster", operation: 9 },
    /ClusterAction/,
  ],
  [{ resourceType: 4, resourceName: "*", operation: 2 }, /kafka-cluster/],
  [{ resourceType: 3, resourceName: "", patternType: 4 }, /is empty/],
  [{ resourceName: "orders*" }, /PREFIXED/],
  [{ resourceName: "*", patternType: 4 }, /PREFIXED/],
  [{ resourceName: "orders/", patternType: 4 }, /no Kafka topic/],
  [{ resourceName: "orders/1" }, /no Kafka topic/],
  [{ resourceName: "a".repeat(256) }, /255 characters/],
] as const;

/** Grants that Kafka cannot express. */
const NATIVE_GRANTS = [
  { action: "admin" },
  { principal: { kind: "role", name: "alice" } },
  {
    resource: { kind: "log", name: "orders/", isPrefix: true },
    effect: "deny",
  },
  { resource: { kind: "group", name: "*", isPrefix: false } },
  { resource: { kind: "queue", name: "q", log: { name: "orders" } } },
].map((fields) => ({ ...GRANT, ...fields }));

async function describe(kafka: KafkaClient, version = 3): Promise<object[]> {
  const { errorCode, resources } = await kafka.request(
    DESCRIBE_ACLS,
    version,
    ANY,
  );
  assert.equal(errorCode, NONE);
  return resources.flatMap(({ acls, ...resource }) =>
    acls.map((acl) => ({ ...resource, ...acl }))
  );
}

async function create(
  kafka: KafkaClient,
  creations: object[],
  version = 3,
): Promise<number[]> {
  const { results } = await kafka.request(CREATE_ACLS, version, { creations });
  return results.map(({ errorCode }) => errorCode);
}

async function deleteAll(kafka: KafkaClient, version = 3): Promise<number> {
  const { results } = await kafka.request(DELETE_ACLS, version, {
    filters: [ANY],
  });
  assert.equal(results[0].errorCode, NONE);
  return results[0].matches.length;
}

Deno.test("the ACL requests manage the grants of an agent with TLS", async (t) => {
  using stack = new DisposableStack();
  const directory = Deno.makeTempDirSync({ prefix: "proglog_acls_" });
  stack.defer(() => Deno.removeSync(directory, { recursive: true }));
  initSecurityFiles({ directory });
  const options = agentOptions(directory, tlsSecurity(directory));
  const auditFile = `${directory}/audit.log`;
  await withAgent(
    { ...options, kafkaAddress: KAFKA_LOOPBACK, auditFile },
    async ({ agent, client }) => {
      const connect = (name: string, clientId?: string) => {
        const [cert, key, ca] = Object.values(
          certificateFiles(directory, `${name}-client`),
        ).map((path) => Deno.readTextFileSync(path));
        return KafkaClient.connect(agent.kafkaPort, {
          tls: { cert, key, ca },
          clientId,
        });
      };
      await using root = await connect("root");
      await using nobody = await connect("nobody");
      await using mirror = await connect(
        "root",
        "a->b|MirrorSourceConnector|replication-target-admin",
      );
      const { access } = client(certificateFiles(directory, "root-client"));
      const describeAsNobody = async () =>
        (await nobody.request(DESCRIBE_ACLS, 3, ANY)).errorCode;

      await t.step(
        "a refused DENY also fails the ALLOW of its request",
        async () => {
          for (const [fields, reason] of REFUSED) {
            const { results } = await root.request(CREATE_ACLS, 3, {
              creations: [ALLOW, { ...DENY, ...fields }],
            });
            assert.deepEqual(results.map(({ errorCode }) => errorCode), [
              INVALID_REQUEST,
              INVALID_REQUEST,
            ]);
            for (const { errorMessage } of results) {
              assert.match(
                errorMessage,
                reason,
              );
            }
          }
          assert.deepEqual(await describe(root), []);
        },
      );
      await t.step(
        "MirrorMaker and UIs do not make the first change",
        async () => {
          assert.deepEqual(await create(mirror, [ALLOW]), [SECURITY_DISABLED]);
          assert.deepEqual(await create(root, []), []);
          assert.equal(await deleteAll(root), 0);
          assert.equal(await describeAsNobody(), SECURITY_DISABLED);
          assert.equal((await access.listPage()).revision, 0);
          assert.deepEqual(await create(root, [ALLOW]), [NONE]);
          assert.deepEqual(await create(mirror, [ALLOW]), [NONE]);
          assert.equal(await describeAsNobody(), CLUSTER_AUTHORIZATION_FAILED);
        },
      );
      await t.step("an unknown code in a filter deletes nothing", async () => {
        const { results } = await root.request(DELETE_ACLS, 3, {
          filters: [ANY, { ...ANY, patternType: 0 }],
        });
        assert.equal(results[1].errorCode, INVALID_REQUEST);
        assert.equal(await deleteAll(root), 1);
      });
      await t.step("the audit file has each change and its caller", () => {
        const changes = Deno.readTextFileSync(auditFile).trim().split("\n")
          .map((line) => JSON.parse(line))
          .filter(({ act, outcome }) =>
            act === "Access.Change" && outcome === "done"
          )
          .flatMap(({ subject, changes }) =>
            changes.map((change) => `${subject} ${change}`)
          );
        assert.deepEqual(changes, [
          "root created allow alice consume:orders",
          "root removed allow alice consume:orders",
        ]);
      });
      await t.step("version 0 has only literal names", async () => {
        const prefixed = { ...ALLOW, patternType: 4 };
        await create(root, [ALLOW], 0);
        await create(root, [prefixed]);
        assert.deepEqual(await describe(root, 0), [ALLOW]);
        assert.equal(await deleteAll(root, 0), 1);
        assert.deepEqual(await describe(root), [prefixed]);
        await deleteAll(root);
      });
      await t.step("a request may exceed a batch", async () => {
        const bindings = Array.from(
          { length: 1_200 },
          (_, n) => ({ ...ALLOW, principal: `User:u${n}` }),
        );
        assert.deepEqual(
          new Set(await create(root, bindings)),
          new Set([NONE]),
        );
        const sort = (list) => list.map((item) => JSON.stringify(item)).sort();
        assert.deepEqual(sort(await describe(root)), sort(bindings));
        assert.equal(await deleteAll(root), bindings.length);
      });
      await t.step("an administrator cannot lock itself out", async () => {
        const denial = {
          ...DENY,
          resourceType: 4,
          resourceName: "kafka-cluster",
          operation: 2,
          principal: "User:*",
        };
        assert.deepEqual(await create(root, [denial]), [INVALID_REQUEST]);
      });
      await t.step("filters neither show nor delete other grants", async () => {
        await access.change(
          [{ kind: "role", name: "alice" }, GRANT, ...NATIVE_GRANTS].map((
            entry,
          ) => ({ operation: "put", entry })),
        );
        assert.deepEqual(await describe(root), [ALLOW]);
        assert.equal(await deleteAll(root), 1);
        const { entries } = await access.listPage({ kinds: ["grant"] });
        assert.equal(entries.length, NATIVE_GRANTS.length);
      });
    },
  );
});

/** Serves a request from a service that lists `grants`, and fails after one batch of changes. */
async function serveWithFailure(
  api: object,
  request: object,
  grants: object[] = [],
) {
  const applied = [];
  let turnCount = 0;
  const access = {
    isUsed: true,
    isEnforced: true,
    view: () => ({
      *scan(_kind, position) {
        for (let n = Number(position); n < grants.length; n++) {
          yield [
            grants[n],
            `${n + 1}`,
          ];
        }
      },
    }),
    change(_call, { changes }) {
      if (applied.length > 0) throw new ProglogError("too_large", "Full");
      applied.push(...changes.map(({ entry }) => entry.effect));
      return { unconfirmed: [] };
    },
  };
  const timeSlicer = new TimeSlicer({
    scheduler: {
      after: (_ms, run) => {
        turnCount++;
        const timer = setImmediate(run);
        return () => clearImmediate(timer);
      },
    },
  });
  const routes = aclRoutes({ service: { access, timeSlicer } });
  const call = {
    apiVersion: 3,
    signal: new AbortController().signal,
    reject() {},
  };
  const response = await routes.find((route) => route.api === api).handle(
    call,
    request,
  );
  return { ...response, applied, turnCount };
}

function createGrants(length: number): object[] {
  return Array.from(
    { length },
    (_, n) => ({ ...GRANT, resource: { ...GRANT.resource, name: `t${n}` } }),
  );
}

Deno.test("a change of ACLs that fails midway leaves no ALLOW without its DENY", async () => {
  const created = await serveWithFailure(CREATE_ACLS, {
    creations: [...Array(1_000).fill(ALLOW), DENY],
  });
  assert.ok(created.applied.includes("deny"));
  assert.deepEqual(
    created.results.slice(-2).map(({ errorCode }) => errorCode),
    [POLICY_VIOLATION, undefined],
  );
  const deleted = await serveWithFailure(DELETE_ACLS, { filters: [ANY] }, [{
    ...GRANT,
    effect: "deny",
  }, ...createGrants(1_000)]);
  assert.deepEqual(new Set(deleted.applied), new Set(["allow"]));
  assert.equal(deleted.results[0].errorCode, POLICY_VIOLATION);
});

Deno.test("100,000 ACLs are described over many turns, and are too many to delete at once", async () => {
  const grants = createGrants(100_000);
  const { resources, turnCount } = await serveWithFailure(
    DESCRIBE_ACLS,
    ANY,
    grants,
  );
  assert.equal(resources.length, grants.length);
  assert.ok(turnCount >= 99, `${turnCount} turns`);
  const { results, applied } = await serveWithFailure(DELETE_ACLS, {
    filters: [ANY],
  }, grants);
  assert.match(results[0].errorMessage, /more than 10000 matching ACLs/);
  assert.deepEqual(applied, []);
});
