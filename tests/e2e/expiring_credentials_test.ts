/** Tests that a real agent and the commands announce the credentials that expire. */
import assert from "node:assert/strict";
import { issueLeaf } from "../../certs/issue.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { readCa } from "../../net/auth/pki.ts";
import { issueToken } from "../../net/auth/tokens.ts";
import { DESCRIBE_CLUSTER } from "../../net/protocol/kafka/messages/cluster.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { Workspace } from "./support/process.ts";

Deno.test("health, doctor and the metrics announce the tokens and certificates that are in use", () =>
  Workspace.use(async (workspace) => {
    const tokensFile = workspace.path("tokens");
    const fileToken = issueToken(tokensFile, {
      subject: "root",
      untilMs: Date.now() + DAY_MS,
    });
    const agent = await workspace.agent({
      args: [`--tokens-file=${tokensFile}`, "--kafka-addr=127.0.0.1:0"],
    });
    const run = async (line: string, { code = 0, env = {} } = {}) => {
      const args = [...line.split(" "), ...agent.address];
      const result = await workspace.run(args, { env });
      assert.equal(result.code, code, line + result.stdout + result.stderr);
      return result.stdout;
    };
    const readSeries = async () => {
      const [, address] = /http_addr=(\S+)/.exec(agent.log)!;
      const text = await (await fetch(`http://${address}/metrics`)).text();
      return text.match(/(?<=^proglog_credential_expiry\w+)\{.*\}/gm) ?? [];
    };
    await run("status --check --wait");
    const token = await run("users create shop --grant consume:* --expires 2h");
    assert.doesNotMatch(await run("status --check"), /expires/);

    for (const secret of [token.trim(), fileToken]) {
      await run("topics list", { env: { PROGLOG_AUTH_TOKEN: secret } });
    }
    assert.match(
      await run("status --check"),
      /^healthy.*\n.*token \w{12} of "shop".*users token create shop.*\n.*tokens issue root/,
    );

    const { certificatePem: cert, keyPem: key } = issueLeaf({
      name: "shop",
      role: "client",
      nowMs: Date.now() - 360 * DAY_MS,
      notAfterMs: Date.now() + 5 * DAY_MS,
    }, readCa(workspace.path("config")));
    Deno.writeTextFileSync(workspace.path("shop.pem"), cert);
    await run(`users cert add ${workspace.path("shop.pem")}`);
    assert.match(
      await run("users show shop"),
      /certificate \w{64} of shop, valid until \d{4}-/,
    );
    await using kafka = await KafkaClient.connect(
      Number(/kafka_addr=\S+:(\d+)/.exec(agent.log)![1]),
      { tls: { ca: workspace.readCredentials().ca, cert, key } },
    );
    await kafka.request(DESCRIBE_CLUSTER, 0, {});
    const problem = /client certificate \w{12} of "shop" is in use/;
    assert.match(await run("status --check", { code: 3 }), problem);
    await run("status --check --wait");
    const diagnoses = await run("doctor", { code: 3 });
    assert.match(diagnoses, problem);
    assert.match(diagnoses, /^-- +the token \w{12} of "shop"/m);
    assert.deepEqual(await readSeries(), [
      '{subject="shop",kind="certificate",urgent="true"}',
      '{subject="shop",kind="token",urgent="false"}',
      '{subject="root",kind="file-token",urgent="false"}',
    ]);

    await run("users token create shop");
    await run("users cert revoke shop --yes");
    assert.doesNotMatch(await run("status --check"), /shop/);
    assert.equal((await readSeries()).length, 1);
  }));
