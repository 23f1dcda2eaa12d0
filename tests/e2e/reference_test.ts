/**
 * Ports the server and agent tests of the Go reference implementation under
 * their original names, and runs them against a real agent with TLS. The
 * in-process variants are in tests/net/gateway/grpc/record_methods_test.ts.
 */
import assert from "node:assert/strict";
import { readCertificateFiles } from "../../net/auth/certificate_files.ts";
import { checkHealth, SERVING } from "./support/health.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("an agent passes the tests of the reference implementation", async (t) => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();

    await t.step(
      "TestServer/healthcheck: returns SERVING even to a client without permissions",
      async () => {
        const tls = readCertificateFiles({
          certFile: workspace.path("config/nobody-client.pem"),
          keyFile: workspace.path("config/nobody-client-key.pem"),
          caFile: workspace.path("config/ca.pem"),
        });
        await until(
          "the agent is healthy",
          async () =>
            await checkHealth({ port: agent.rpcPort, tls }) === SERVING,
        );
      },
    );

    await t.step(
      "TestServer/unauthorized: a client without permissions can neither produce nor consume",
      async () => {
        const nobody = [
          "--tls-cert-file",
          workspace.path("config/nobody-client.pem"),
          "--tls-key-file",
          workspace.path("config/nobody-client-key.pem"),
        ];
        for (const args of [["produce", "x"], ["consume"]]) {
          const result = await workspace.run([
            ...args,
            ...nobody,
            ...agent.address,
          ]);
          assert.equal(result.code, 1);
          assert.match(
            result.stderr,
            /nobody not permitted to (pro|con)[a-z]+ to/,
          );
        }
      },
    );

    await t.step(
      "TestAgent: a produced record can be consumed, and an offset past the end is out of range",
      async () => {
        const produced = await workspace.run([
          "produce",
          "foo",
          ...agent.address,
        ]);
        assert.equal(produced.stdout, "0\n", produced.stderr);
        const consumed = await workspace.run(["consume", ...agent.address]);
        assert.equal(consumed.stdout, "foo\n", consumed.stderr);
        const beyond = await workspace.run([
          "consume",
          "--offset",
          "2",
          ...agent.address,
        ]);
        assert.equal(beyond.code, 1);
        assert.match(beyond.stderr, /offset out of range: 2/);
      },
    );
  });
});
