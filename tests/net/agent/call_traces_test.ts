/**
 * Tests the spans that a collector receives for calls through a follower and
 * its leader.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { Metadata } from "../../../net/protocol/grpc/metadata.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { readCertificateFiles } from "../../../net/auth/certificate_files.ts";
import { createClient, RecordBuilder } from "../../../net/client/mod.ts";
import { encodeProduceRequest } from "../../../net/rpc/log_messages.ts";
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

const TRACE = "0af7651916cd43dd8448eb211c80319c";
const OTHER_TRACE = "4bf92f3577b34da6a3ce929d0e0e4736";
const CALLER = "b7ad6b7169203331";

Deno.test("a forwarded call has spans on both nodes in one trace, and its entry links the other calls in it", async () => {
  await withCollector(async ({ directory, spans, traces }) => {
    initSecurityFiles({ directory });
    const leader = {
      ...agentOptions(directory, tlsSecurity(directory)),
      nodeName: "leader",
      traces,
    };
    await withAgent(leader, async ({ agent: first, lines, client }) => {
      const gossip = /gossiping.*?=(127\.0\.0\.1:\d+)/.exec(lines.join(""))
        ?.[1];
      assert.ok(gossip, lines.join(""));
      const follower = {
        ...leader,
        nodeName: "follower",
        dataDirectory: join(directory, "other"),
        bootstrap: false,
        joinSeeds: [gossip],
      };
      await withAgent(follower, async ({ agent }) => {
        const rootClient = client(certificateFiles(directory, "root-client"));
        await until("both are servers", async () => {
          return (await rootClient.servers()).length === 2;
        });
        await produce(directory, agent.rpcPort, [`00-${TRACE}-${CALLER}-00`]);
        await produce(directory, agent.rpcPort, [`00-${TRACE}-${CALLER}-01`]);
        await until(
          "all spans have arrived",
          () => spans.length >= EXPECTED_SPANS.length,
        );
        checkSpanTree(spans.splice(0));
        await until("two requests share an entry", async () => {
          await produce(directory, first.rpcPort, [
            `00-${TRACE}-${CALLER}-01`,
            `00-${OTHER_TRACE}-${CALLER}-01`,
          ]);
          return spans.some(({ name, links }) =>
            name === "entry" && links.length > 0
          );
        });
      });
    });
    checkShared(spans);
  });
});

Deno.test("an HTTP call gets a span, and a log line at debug level", async () => {
  await withCollector(async ({ directory, spans, traces }) => {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent({ ...options, traces }, async ({ address, lines }) => {
      const response = await fetch(`http://${address}/log.v1.Log/Consume`, {
        method: "POST",
        headers: {
          "content-type": "application/json",
          traceparent: `00-${TRACE}-${CALLER}-01`,
        },
        body: '{"offset": 7}',
      });
      await response.body?.cancel();
      const isCallSpan = ({ name }: ReceivedSpan) =>
        name === "log.v1.Log/Consume";
      await until("the span has arrived", () => spans.some(isCallSpan));
      const span = spans.find(isCallSpan);
      assert.equal(span?.parentSpanId, CALLER);
      const status = span.attributes.get("rpc.response.status_code");
      assert.equal(status, "OUT_OF_RANGE");
      assert.deepEqual(
        span.status,
        {},
        "A client error must not mark the span as failed",
      );
      const [host, port] = address.split(":");
      assert.equal(span.attributes.get("server.address"), host);
      assert.equal(span.attributes.get("server.port"), port);
      const line =
        /a call ended method=\/log.v1.Log\/Consume status=OUT_OF_RANGE/;
      assert.ok(lines.some((logged) => line.test(logged)), lines.join(""));
    });
  });
});

Deno.test("a follower without a collector propagates the caller's trace context and sampling decision", async () => {
  await withCollector(async ({ directory, spans, traces }) => {
    initSecurityFiles({ directory });
    const plain = {
      ...agentOptions(directory, tlsSecurity(directory)),
      nodeName: "leader",
    };
    // The leader samples every call that has no sampling decision yet.
    const leader = { ...plain, traces: { ...traces, ratio: 1 } };
    await withAgent(leader, async ({ lines, client }) => {
      const gossip = /gossiping.*?=(127\.0\.0\.1:\d+)/.exec(lines.join(""))
        ?.[1];
      assert.ok(gossip, lines.join(""));
      const follower = {
        ...plain,
        nodeName: "follower",
        dataDirectory: join(directory, "other"),
        bootstrap: false,
        joinSeeds: [gossip],
      };
      await withAgent(follower, async ({ agent }) => {
        const rootClient = client(certificateFiles(directory, "root-client"));
        await until("both are servers", async () => {
          return (await rootClient.servers()).length === 2;
        });
        const { rpcPort } = agent;
        await produce(directory, rpcPort, [
          `00-${OTHER_TRACE}-${CALLER}-00`,
          "",
        ]);
        await produce(directory, rpcPort, [`00-${TRACE}-${CALLER}-01`]);
        const callSpans = () =>
          spans.filter(({ name }) => name === "log.v1.Log/Produce");
        await until("the span has arrived", () => callSpans().length > 0);
        assert.deepEqual(
          callSpans().map((span) => [span.parentSpanId, span.traceState]),
          [[CALLER, "vendor=1"]],
        );
      });
    });
  });
});

Deno.test("the client makes its calls children of the application's span", async () => {
  let context: string | undefined;
  await withCollector(async ({ directory, spans, traces }) => {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent({ ...options, traces }, async ({ address }) => {
      await using client = createClient({
        addrs: [address],
        traceparent: () => context,
      });
      await client.produce("not traced");
      context = `00-${TRACE}-${CALLER}-01`;
      await client.produce("traced");
      context = undefined;
      const callSpans = () =>
        spans.filter(({ name }) => name === "log.v1.Log/Produce");
      await until("the span has arrived", () => callSpans().length > 0);
      assert.deepEqual(
        callSpans().map(({ traceId, parentSpanId }) => [traceId, parentSpanId]),
        [[TRACE, CALLER]],
      );
    });
  });
});

/**
 * Runs `use` with a collector. An agent with the option `traces` sends its
 * spans to `spans`.
 */
async function withCollector(
  use: (fixture: {
    readonly directory: string;
    readonly spans: ReceivedSpan[];
    readonly traces: { readonly endpoint: string; readonly ratio: number };
  }) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_traces_" });
  const spans: ReceivedSpan[] = [];
  const collector = startCollector(spans);
  const endpoint = `http://127.0.0.1:${collector.addr.port}`;
  try {
    await use({ directory, spans, traces: { endpoint, ratio: 0 } });
  } finally {
    await collector.shutdown();
    Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Makes one concurrent Produce call for each of `traceparents`. An empty one
 * sends no trace context.
 */
async function produce(
  directory: string,
  port: number,
  traceparents: readonly string[],
): Promise<void> {
  const link = await dialGrpc({
    host: "127.0.0.1",
    port,
    tls: readCertificateFiles(certificateFiles(directory, "root-client")),
    clock: createClock(),
    scheduler: createScheduler(),
  });
  const builder = new RecordBuilder();
  builder.add({ value: new Uint8Array(3) });
  const { records } = builder.take();
  const request = { log: "", records, producerId: 0n, sequence: 0 };
  try {
    await Promise.all(traceparents.map((traceparent) =>
      link.client.unary(
        "/log.v1.Log/Produce",
        encodeProduceRequest(request),
        {
          metadata: traceparent === ""
            ? new Metadata()
            : Metadata.of({ traceparent, tracestate: "vendor=1" }),
        },
      )
    ));
  } finally {
    link.close();
  }
}

/** The expected spans: node, name and parent. */
const EXPECTED_SPANS = [
  ["follower", "log.v1.Log/Produce", ""],
  ["follower", "forward", "follower log.v1.Log/Produce"],
  ["leader", "log.v1.Log/Produce", "follower forward"],
  ["leader", "execute", "leader log.v1.Log/Produce"],
  ["leader", "queue", "leader execute"],
  ["leader", "entry", "leader execute"],
  ["leader", "fsync", "leader entry"],
  ["leader", "replicate", "leader entry"],
  ["leader", "apply", "leader entry"],
];

function checkSpanTree(spans: readonly ReceivedSpan[]): void {
  const spanTitle = ({ node, name }: ReceivedSpan) => `${node} ${name}`;
  const seen = spans.map((span) => {
    const parent = spans.find(({ spanId }) => spanId === span.parentSpanId);
    return [
      span.node,
      span.name,
      parent === undefined ? "" : spanTitle(parent),
    ];
  });
  assert.deepEqual(seen.sort(), EXPECTED_SPANS.toSorted());
  const find = (title: string) =>
    spans.find((span) => spanTitle(span) === title) ?? assert.fail(title);
  for (const span of spans) {
    assert.equal(span.traceId, TRACE);
    assert.ok(span.endNs >= span.startNs, span.name);
  }
  const first = find("follower log.v1.Log/Produce");
  assert.equal(first.parentSpanId, CALLER);
  assert.equal(first.attributes.get("rpc.response.status_code"), "OK");
  const second = find("leader log.v1.Log/Produce");
  assert.equal(second.attributes.get("enduser.id"), "root");
  const replicate = find("leader replicate");
  assert.equal(replicate.attributes.get("proglog.peer"), "follower");
  const execute = find("leader execute");
  assert.equal(execute.attributes.get("proglog.offset"), "1");
  const [queue, entry] = [find("leader queue"), find("leader entry")];
  assert.equal(queue.links[0]?.spanId, entry.spanId);
  assert.ok(find("leader fsync").endNs > find("leader fsync").startNs);
}

/**
 * Asserts that an entry's span belongs to one request's trace, and links to the
 * other request.
 */
function checkShared(spans: readonly ReceivedSpan[]): void {
  const entry =
    spans.find(({ name, links }) => name === "entry" && links.length > 0) ??
      assert.fail();
  const [link] = entry.links;
  const other = spans.find(({ spanId }) => spanId === link?.spanId);
  assert.equal(other?.name, "execute");
  assert.deepEqual(
    [entry.traceId, other?.traceId].sort(),
    [TRACE, OTHER_TRACE].sort(),
  );
}
