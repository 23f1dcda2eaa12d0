/** Tests replicated credentials on the TLS ports of an agent that has no tokens file. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import tls from "node:tls";
import { computeKeyId } from "../../../certs/subject.ts";
import {
  initSecurityFiles,
  issueClientCertificate,
} from "../../../net/auth/pki.ts";
import { DESCRIBE_CLUSTER } from "../../../net/protocol/kafka/messages/cluster.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";

/** Sends GetServers on a new connection. The text is empty if the handshake is rejected. */
async function getServers(options: tls.ConnectionOptions, token = "") {
  const socket = tls.connect({ host: "127.0.0.1", ...options });
  const result = { text: "", session: undefined };
  socket.on("data", (chunk) => result.text += chunk);
  socket.on("session", (session) => result.session = session);
  socket.on("error", () => undefined);
  const closed = new Promise((resolve) => socket.once("close", resolve));
  await once(socket, "secureConnect");
  socket.write([
    "POST /log.v1.Log/GetServers HTTP/1.1",
    "host: localhost",
    `authorization: Bearer ${token}`,
    "content-type: application/json",
    "content-length: 2",
    "connection: close",
    "",
    "{}",
  ].join("\r\n"));
  await closed;
  return result;
}

Deno.test("an agent applies replicated credentials without a restart", async (t) => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_access_" });
  using _cleanup = {
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
  initSecurityFiles({ directory });
  issueClientCertificate({ directory, name: "alice" });
  const security = tlsSecurity(directory);
  Deno.writeTextFileSync(
    security.acl.policyFile,
    "p, root, *, *\np, alice, *, *\n",
  );
  const { caFile, certFile, keyFile } = certificateFiles(
    directory,
    "alice-client",
  );
  const [ca, cert, key] = [caFile, certFile, keyFile].map((path) =>
    Deno.readTextFileSync(path)
  );
  const options = {
    ...agentOptions(directory, security),
    kafkaAddress: KAFKA_LOOPBACK,
  };
  await withAgent(options, async ({ agent, client, address }) => {
    const { access } = client(certificateFiles(directory, "root-client"));
    const port = agent.rpcPort;

    await t.step(
      "a token works on both ports until its user is disabled",
      async () => {
        assert.equal((await getServers({ port, ca })).text, "");
        const { token } = await access.createUser({
          subject: "app",
          token: {},
        });
        assert.match(
          (await getServers({ port, ca }, token)).text,
          /^HTTP\S+ 200/,
        );
        assert.match((await getServers({ port, ca })).text, /^HTTP\S+ 401/);
        await using kafka = await KafkaClient.connect(agent.kafkaPort, {
          tls: { ca },
        });
        assert.equal(await kafka.logIn(token), 0);
        await access.disableUser("app");
        await kafka.closed;
        assert.match(
          (await getServers({ port, ca }, token)).text,
          /401.*was disabled/s,
        );
      },
    );

    await t.step(
      "revoking a certificate ends its streams and connections",
      async () => {
        const alice = { ca, cert, key };
        const { text, session } = await getServers({ port, ...alice });
        assert.match(text, /^HTTP\S+ 200/);
        await using kafka = await KafkaClient.connect(agent.kafkaPort, {
          tls: alice,
        });
        await kafka.request(DESCRIBE_CLUSTER, 0, {});
        using http = Deno.createHttpClient({ caCerts: [ca], cert, key });
        const send = (path: string, init = {}) =>
          fetch(`https://${address}${path}`, {
            client: http,
            headers: { "content-type": "application/json" },
            ...init,
          });
        await (await send("/v1/stream/events", { method: "PUT" })).text();
        const poll = send("/v1/stream/events?offset=now&live=long-poll");
        const events = await send("/v1/stream/events?offset=now&live=sse");
        const watch = await send("/grpc.health.v1.Health/Watch", {
          method: "POST",
          body: "{}",
        });
        assert.deepEqual([events.status, watch.status], [200, 200]);
        const keyId = computeKeyId(new X509Certificate(cert).raw);
        await access.remove({ kind: "certificate", subject: "alice", keyId });
        assert.match(await watch.text(), /was revoked/);
        assert.match(await (await poll).text(), /was revoked/);
        await Promise.allSettled([events.text(), kafka.closed]);
        assert.match(
          (await getServers({ port, ...alice, session })).text,
          /401.*was revoked/s,
        );
      },
    );
  });
});
