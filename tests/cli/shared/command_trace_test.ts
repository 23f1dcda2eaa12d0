/**
 * Tests that a command, its requests and the agent's work form a single trace.
 */
import assert from "node:assert/strict";
import { run } from "../../../cli/main.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import {
  type ReceivedSpan,
  startCollector,
} from "../../support/otlp_collector.ts";
import { until } from "../../support/serf_agent.ts";

Deno.test("a command with --otlp-endpoint is the root span of the agent's spans", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_verb_trace_" });
  const spans: ReceivedSpan[] = [];
  const collector = startCollector(spans);
  const endpoint = `http://127.0.0.1:${collector.addr.port}`;
  const name = "proglog.v1.Topics/Create";
  const find = (name: string) => spans.filter((span) => span.name === name);
  try {
    initSecurityFiles({ directory });
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      traces: { endpoint, ratio: 0 },
    };
    await withAgent(options, async ({ agent }) => {
      const { certFile, keyFile, caFile } = certificateFiles(
        directory,
        "root-client",
      );
      const connect = [
        ...["--addr", `127.0.0.1:${agent.rpcPort}`],
        ...["--tls-cert-file", certFile, "--tls-key-file", keyFile],
        ...["--tls-ca-file", caFile, "--timeout", "10s"],
      ];
      const create = ["topics", "create", "orders", ...connect];
      assert.equal(await run([...create, "--otlp-endpoint", endpoint]), 0);
      await until(
        "the agent has sent its span",
        () => find(name).some(({ node }) => node === "only"),
      );
      assert.equal(await run([...create, "--otlp-endpoint", endpoint]), 1);
      assert.equal(
        await run(["topics", "delete", "orders", ...connect, "--yes"]),
        0,
      );
    });
  } finally {
    await collector.shutdown();
    Deno.removeSync(directory, { recursive: true });
  }

  const [commandSpan, failed, ...more] = find("proglog topics create");
  assert.ok(commandSpan && failed);
  assert.deepEqual(more, []);
  assert.equal(commandSpan.parentSpanId, "");
  assert.notEqual(failed.traceId, commandSpan.traceId);
  const inTrace = spans.filter(({ traceId }) =>
    traceId === commandSpan.traceId
  );
  const call = inTrace.find((span) =>
    span.name === name && span.parentSpanId === commandSpan.spanId
  );
  assert.equal(call?.node, undefined);
  const served = inTrace.find((span) => span.parentSpanId === call?.spanId);
  assert.equal(served?.name, name);
  assert.equal(served.node, "only");
  assert.deepEqual(
    find("proglog topics delete"),
    [],
    "a command without --otlp-endpoint is not traced",
  );
});
