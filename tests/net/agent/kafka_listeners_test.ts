/** Tests the Kafka listeners of an agent with TLS, and the anonymous subject. */
import assert from "node:assert/strict";
import { parseKafkaAddresses } from "../../../cli/options/kafka_addresses.ts";
import {
  parsePermissions,
  parsePrincipal,
} from "../../../core/cluster/access/notation.ts";
import {
  initSecurityFiles,
  issueClientCertificate,
} from "../../../net/auth/pki.ts";
import { findRejection } from "../../../net/service/access/credentials.ts";
import { AccessState } from "../../../core/cluster/access/access_state.ts";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import * as acls from "../../../net/protocol/kafka/messages/acls.ts";
import * as admin from "../../../net/protocol/kafka/messages/admin.ts";
import * as cluster from "../../../net/protocol/kafka/messages/cluster.ts";
import { SASL_HANDSHAKE } from "../../../net/protocol/kafka/messages/connection.ts";
import { OFFSET_COMMIT } from "../../../net/protocol/kafka/messages/offsets.ts";
import { INIT_PRODUCER_ID } from "../../../net/protocol/kafka/messages/records.ts";
import { DESCRIBE_CONFIGS } from "../../../net/protocol/kafka/messages/topics.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../support/kafka_client.ts";

const LISTENERS =
  "open=PLAINTEXT://:0,:0,sasl_ssl://:0,Login=sasl_plaintext://:0";
const ADVERTISED = "open=open.test:0,login=login.test:0,sasl_ssl=sasl.test:0";
const ANY_ACL = {
  resourceType: 1,
  resourceName: null,
  patternType: 1,
  host: null,
  operation: 1,
  permissionType: 1,
};

function grants(principal: string, effect: string, ...permissions: string[]) {
  return permissions.flatMap((text) => parsePermissions(text).value).map((
    permission,
  ) => ({
    kind: "grant",
    principal: parsePrincipal(principal).value,
    effect,
    ...permission,
  }));
}

async function describeTopic(kafka: KafkaClient, name: string) {
  const { topics } = await kafka.request(cluster.METADATA, 9, {
    topics: [{ name }],
  });
  return topics[0].errorCode;
}

async function commit(kafka: KafkaClient, groupId: string) {
  const { topics } = await kafka.request(OFFSET_COMMIT, 5, {
    groupId,
    generationId: -1,
    topics: [{ name: "orders", partitions: [{ partitionIndex: 0 }] }],
  });
  return topics[0].partitions[0].errorCode;
}

async function startTransaction(kafka: KafkaClient, transactionalId: string) {
  const request = { transactionalId, transactionTimeoutMs: 10_000 };
  return (await kafka.request(INIT_PRODUCER_ID, 1, request)).errorCode;
}

Deno.test("an agent serves a listener of each protocol", async (t) => {
  using stack = new DisposableStack();
  const directory = stack.adopt(
    Deno.makeTempDirSync({ prefix: "proglog_listeners_" }),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const read = (file: string) => Deno.readTextFileSync(`${directory}/${file}`);
  initSecurityFiles({ directory });
  issueClientCertificate({ directory, name: "ANONYMOUS" });
  Deno.writeTextFileSync(
    `${directory}/policy.csv`,
    "p, root, *, *\np, *, orders, consume\n",
  );
  const ca = read("ca.pem");
  const certificate = (name: string) => ({
    ca,
    cert: read(`${name}-client.pem`),
    key: read(`${name}-client-key.pem`),
  });
  await withAgent({
    ...agentOptions(directory, tlsSecurity(directory)),
    kafkaAddress: parseKafkaAddresses(LISTENERS).value,
    advertiseKafkaAddress: parseKafkaAddresses(ADVERTISED).value,
    auditFile: `${directory}/audit`,
  }, async ({ client, lines }) => {
    await using connections = new AsyncDisposableStack();
    const root = client(certificateFiles(directory, "root-client"));
    const line = (name: string) =>
      lines.find((text) => text.includes(` listener=${name} `));
    const port = (name: string) =>
      Number(/bind_addr=\S+:(\d+)/.exec(line(name))[1]);
    const connect = async (name: string, tls?: object) =>
      connections.use(await KafkaClient.connect(port(name), { tls }));
    const change = (operation: string, entries: object[]) =>
      root.access.change(entries.map((entry) => ({ operation, entry })));
    await root.topics.create("orders", { partitionCount: 1 });
    const anonymous = await connect("open");
    const operator = await connect("ssl", certificate("root"));

    await t.step("the log says who may connect", () => {
      assert.match(line("open"), /protocol=plaintext .*anyone, unencrypted/);
      assert.match(line("sasl_ssl"), /open_to="clients with a login"/);
    });

    await t.step("the released tag names the TLS listener", async () => {
      const [{ tags }] = await root.members();
      assert.equal(tags.kafka_addr, `127.0.0.1:${port("ssl")}`);
    });

    await t.step(
      "rules for others give anonymous clients nothing",
      async () => {
        const denied = KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED;
        assert.equal(await describeTopic(anonymous, "orders"), denied);
        await change("put", [
          ...grants("*", "allow", "all:*"),
          ...grants("ANONYMOUS", "allow", "all:*"),
          ...grants("anonymous", "allow", "all:*"),
        ]);
        assert.equal(await describeTopic(anonymous, "orders"), denied);
        const { isAllowed, reason } = await root.access.explain({
          subject: "*anonymous",
          action: "consume",
          resource: { kind: "log", name: "orders" },
        });
        assert.equal(isAllowed, false);
        assert.match(reason, /no grant to \*anonymous/);
        await change("remove", grants("*", "allow", "all:*"));
      },
    );

    await t.step("groups and transactional IDs need grants", async () => {
      await change("put", grants("*anonymous", "allow", "all:orders"));
      assert.equal(await describeTopic(anonymous, "orders"), 0);
      assert.equal(
        await commit(anonymous, "shop"),
        KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
      );
      assert.equal(
        await startTransaction(anonymous, "shop"),
        KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
      );
      assert.match(read("audit"), /OffsetCommit","subject":"\*anonymous"/);
      await change(
        "put",
        grants("*anonymous", "allow", "all:group:s*", "all:transaction:s*"),
      );
      assert.equal(await commit(anonymous, "shop"), 0);
      assert.equal(await startTransaction(anonymous, "shop"), 0);
    });

    await t.step(
      "a certificate named ANONYMOUS is another subject",
      async () => {
        const named = await connect("ssl", certificate("ANONYMOUS"));
        assert.equal(await commit(named, "own"), 0);
        assert.equal(
          await commit(named, "shop"),
          KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
        );
      },
    );

    await t.step("no user or token can have the name", async () => {
      const subject = "*anonymous";
      await assert.rejects(
        root.access.createUser({ subject }),
        /cannot contain/,
      );
      await assert.rejects(
        root.access.createToken({ subject }),
        /cannot contain/,
      );
    });

    await t.step("a denial for everyone applies", async () => {
      const denial = grants("*", "deny", "consume:group:shop");
      await root.access.change([{ operation: "put", entry: denial[0] }], {
        force: true,
      });
      assert.equal(
        await commit(anonymous, "shop"),
        KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
      );
      await change("remove", denial);
    });

    await t.step("Kafka's ACLs call it User:ANONYMOUS", async () => {
      const acl = {
        resourceType: 3,
        resourceName: "billing",
        patternType: 3,
        principal: "User:ANONYMOUS",
        host: "*",
        operation: 3,
        permissionType: 3,
      };
      await operator.request(acls.CREATE_ACLS, 3, { creations: [acl] });
      assert.equal(await commit(anonymous, "billing"), 0);
      const { resources } = await operator.request(acls.DESCRIBE_ACLS, 3, {
        ...ANY_ACL,
        principal: acl.principal,
      });
      assert.deepEqual(
        resources.map(({ resourceName }) => resourceName).sort(),
        ["*", "billing", "orders", "s", "s"],
      );
      await operator.request(acls.DELETE_ACLS, 3, { filters: [acl] });
      assert.equal(
        await commit(anonymous, "billing"),
        KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
      );
    });

    const { token } = await root.access
      .createUser({ subject: "root", token: {} }, { force: true });

    await t.step(
      "SASL listeners need a login, even with a certificate",
      async () => {
        for (
          const kafka of [
            await connect("login"),
            await connect("sasl_ssl", certificate("root")),
          ]
        ) {
          await assert.rejects(
            describeTopic(kafka, "orders"),
            ConnectionClosedError,
          );
        }
      },
    );

    await t.step("a quota applies to the user ANONYMOUS", async () => {
      const entity = [{ entityType: "user", entityName: "ANONYMOUS" }];
      const changes = [{ key: "producer_byte_rate", value: 1e6 }];
      await operator.request(admin.ALTER_CLIENT_QUOTAS, 1, {
        entries: [{ entity, changes }],
      });
      assert.match(read("audit"), /quota \S+anonymous produce-bytes/);
      const { entries } = await operator.request(
        admin.DESCRIBE_CLIENT_QUOTAS,
        1,
        {},
      );
      assert.deepEqual(entries[0].entity, entity);
    });

    await t.step("a plaintext listener refuses a login", async () => {
      const kafka = await connect("open");
      const { errorCode } = await kafka.request(SASL_HANDSHAKE, 1, {
        mechanism: "PLAIN",
      });
      assert.equal(errorCode, KAFKA_ERROR.ILLEGAL_SASL_STATE);
    });

    await t.step(
      "responses name brokers by the request's listener",
      async () => {
        await change("put", grants("*anonymous", "allow", "describe:cluster"));
        const login = await connect("login");
        const secure = await connect("sasl_ssl", { ca });
        assert.deepEqual(
          [await login.logIn(token), await secure.logIn(token)],
          [0, 0],
        );
        for (
          const [kafka, name, host] of [
            [anonymous, "open", "open.test"],
            [operator, "ssl", "127.0.0.1"],
            [login, "login", "login.test"],
            [secure, "sasl_ssl", "sasl.test"],
          ]
        ) {
          const metadata = await kafka.request(cluster.METADATA, 9, {
            topics: [],
          });
          const quorum = await kafka.request(admin.DESCRIBE_QUORUM, 2, {
            topics: [{
              name: "__cluster_metadata",
              partitions: [{ partitionIndex: 0 }],
            }],
          });
          const endpoints = [
            metadata.brokers[0],
            await kafka.request(cluster.FIND_COORDINATOR, 3, { key: "shop" }),
            (await kafka.request(cluster.DESCRIBE_CLUSTER, 0, {})).brokers[0],
            quorum.nodes[0].listeners[0],
          ];
          const expected = `${host}:${port(name)}`;
          assert.deepEqual(
            endpoints.map(({ host, port }) => `${host}:${port}`),
            Array(4).fill(expected),
          );
          if (kafka === anonymous) continue;
          const { results } = await kafka.request(DESCRIBE_CONFIGS, 4, {
            resources: [{
              resourceType: 4,
              resourceName: `${metadata.brokers[0].nodeId}`,
              configurationKeys: ["advertised.listeners"],
            }],
          });
          assert.equal(
            results[0].configs[0].value,
            `${name.toUpperCase()}://${expected}`,
          );
        }
      },
    );
  });
});

Deno.test("findRejection() reserves the anonymous subject for its credential", () => {
  const find = (subject: string, kind?: string) =>
    findRejection(new AccessState(), subject, kind && { kind, id: "" });
  assert.equal(find("*anonymous", "anonymous"), undefined);
  for (const kind of ["certificate", "file-token", "node", undefined]) {
    assert.match(find("*anonymous", kind), /reserved/);
  }
  assert.match(find("root", "anonymous"), /reserved/);
});

Deno.test("an agent whose listeners exceed the gossip tags does not start", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_listeners_" });
  const list = [..."abc"].map((letter) => `${letter.repeat(120)}=:0`).join();
  await assert.rejects(
    withAgent({
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: parseKafkaAddresses(list).value,
    }, () => Promise.resolve()),
    /gossip tags are limited to 512 bytes/,
  ).finally(() => Deno.removeSync(directory, { recursive: true }));
});
