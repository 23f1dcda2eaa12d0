/**
 * Tests authentication and authorization on a real agent: invalid client
 * certificates, reloading the policy and certificates, and `--insecure`.
 */
import assert from "node:assert/strict";
import { DAY_MS } from "../../core/timing/time.ts";
import { issueClientCertificate } from "../../net/auth/pki.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("a client with no certificate, a foreign one or an expired one is rejected", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const other = { CONFIG_DIR: workspace.path("other") };
    await workspace.run(["certs", "init"], { env: other });

    const foreignClient = await workspace.run([
      "cluster",
      "servers",
      ...agent.address,
      "--tls-ca-file",
      workspace.path("config/ca.pem"),
    ], { env: other });
    assert.equal(foreignClient.code, 1);
    assert.match(foreignClient.stderr, /certificate/);
    await agent.untilLogged("refused a connection");

    const foreignCa = await workspace.run([
      "cluster",
      "servers",
      ...agent.address,
    ], {
      env: other,
    });
    assert.equal(foreignCa.code, 1);
    assert.match(foreignCa.stderr, /authority|signed|trust/);

    const plain = await workspace.run([
      "cluster",
      "servers",
      "--insecure",
      ...agent.address,
    ]);
    assert.equal(plain.code, 1);

    issueClientCertificate({
      directory: workspace.path("config"),
      name: "late",
      validityDays: 1,
      nowMs: Date.now() - 2 * DAY_MS,
    });
    const expired = await workspace.run([
      "cluster",
      "servers",
      ...agent.address,
      "--tls-cert-file",
      workspace.path("config/late-client.pem"),
      "--tls-key-file",
      workspace.path("config/late-client-key.pem"),
    ]);
    assert.equal(expired.code, 1);
    assert.match(expired.stderr, /expired|certificate/);

    const alive = await workspace.run(["cluster", "servers", ...agent.address]);
    assert.equal(alive.code, 0, alive.stderr);
  });
});

Deno.test("a changed policy file takes effect, and an invalid one is ignored", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const policy = workspace.path("config/policy.csv");
    const produce = async () =>
      (await workspace.run([
        "produce",
        "x",
        "--tls-cert-file",
        workspace.path("config/nobody-client.pem"),
        "--tls-key-file",
        workspace.path("config/nobody-client-key.pem"),
        ...agent.address,
      ])).code;
    assert.equal(await produce(), 1);
    const before = await Deno.readTextFile(policy);
    await Deno.writeTextFile(
      policy,
      `${before}\np, nobody, default, produce\n`,
    );
    await agent.untilLogged("reloaded the policy");
    assert.equal(await produce(), 0);
    await Deno.writeTextFile(policy, "p, nobody\n");
    await agent.untilLogged("kept the old policy");
    assert.equal(await produce(), 0);
  });
});

Deno.test("new certificate files are picked up without a restart", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    assert.equal(
      (await workspace.run(["cluster", "servers", ...agent.address])).code,
      0,
    );
    await workspace.run(["certs", "init", "--force"]);
    await agent.untilLogged("reloaded the certificates");
    await until("the new CA is in use", async () => {
      return (await workspace.run(["cluster", "servers", ...agent.address]))
        .code === 0;
    });
  });
});

Deno.test("an agent with --insecure serves any local client and logs a warning", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent({ args: ["--insecure"] });
    assert.match(agent.log, /insecure: no encryption/);
    const run = (args: string[]) =>
      workspace.run([...args, "--insecure", ...agent.address]);
    assert.equal((await run(["produce", "plain"])).stdout, "0\n");
    assert.equal((await run(["consume"])).stdout, "plain\n");
    const { stdout } = await run(["status", "node1"]);
    assert.match(stdout, /security +none/);
  });
});

Deno.test("a Kafka variable does not open existing records to anonymous clients", async () => {
  await Workspace.use(async (workspace) => {
    const before = await workspace.agent();
    await workspace.run(["produce", "secret", ...before.address]);
    await before.stop();
    const agent = await workspace.agent({
      args: ["--kafka-env"],
      env: { KAFKA_LISTENERS: "PLAINTEXT://127.0.0.1:0" },
    });
    await agent.untilLogged("serving Kafka clients");
    const rules = await workspace.run(["access", "export", ...agent.address]);
    assert.equal(rules.code, 0, rules.stderr);
    assert.doesNotMatch(rules.stdout, /anonymous/);
  });
});
