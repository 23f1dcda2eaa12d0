/**
 * Runs the Durable Streams conformance suite against a single agent, and
 * against a follower after a leader failover. The excluded tests are listed
 * below with reasons.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Cluster } from "../e2e/support/cluster.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { readTestCertificates } from "../support/test_certificates.ts";
import { durableStreams } from "./programs.ts";

const RUNNER = `
import { readFileSync } from "node:fs";
import { Agent, setGlobalDispatcher } from "undici";
import { runConformanceTests } from "@durable-streams/server-conformance-tests";
const read = (name) => readFileSync(process.env.STREAMS_CERTS + "/" + name);
setGlobalDispatcher(new Agent({
  connect: {
    ca: read("ca.pem"),
    cert: read("root-client.pem"),
    key: read("root-client-key.pem"),
  },
}));
runConformanceTests({ baseUrl: process.env.STREAMS_URL });
`;
/**
 * Name fragments of the excluded tests. Any other skipped test is a failure.
 */
const EXCLUDED_TESTS = [
  // A fork shares records with its source stream and keeps them alive. Here,
  // records belong to exactly one log and are deleted with it.
  "Fork",
  // Optional webhooks, which the suite skips by default. Cursors and leases
  // serve that purpose here.
  "Reserved subscription APIs",
];
/**
 * Matches the tests that wait 30 s for a response. They run concurrently in a
 * separate process.
 */
const SLOW_TESTS = "with long-poll|on 204 timeout";
/** Allows the origin that the suite sends in its CORS tests. */
const CORS_FLAGS = ["--cors-origin", "https://example.com"];

interface TestResult {
  readonly fullName: string;
  readonly status: string;
  readonly failureMessages: readonly string[];
}

interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly TestResult[];
  }[];
}

const suite = durableStreams();

testWith(
  suite,
  "an agent passes the Durable Streams 1.0 suite, except for forks",
  () =>
    Workspace.use(async (workspace) => {
      const { address: [, address = ""] } = await workspace.agent({
        args: CORS_FLAGS,
      });
      const { failed, passed } = await runConformance(workspace, address);
      assert.deepEqual(failed, []);
      assert.ok(passed >= 250, `${passed} passed`);
    }),
);

testWith(
  suite,
  "a follower passes the Durable Streams 1.0 suite after the leader is killed",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await Cluster.start(workspace, {
        args: () => CORS_FLAGS,
      });
      const leader = await cluster.leader();
      const survivors = cluster.others(leader);
      const rpcAddress = (name: string) =>
        `127.0.0.1:${cluster.agent(name).rpcPort}`;
      await appendDuringFailover(
        workspace,
        rpcAddress(survivors[0]!),
        () => cluster.agent(leader).stop("SIGKILL"),
      );
      // The suite does not retry a 503, so wait for a new leader first.
      const [follower = ""] = cluster.others(
        leader,
        await cluster.leader(survivors),
      );
      const { failed, passed } = await runConformance(
        workspace,
        rpcAddress(follower),
      );
      assert.deepEqual(failed, []);
      assert.ok(passed >= 250, `${passed} passed`);
    }),
);

/** The number of acknowledged appends before the kill, and again after it. */
const APPENDS = 20;

/**
 * Appends numbered lines to a stream while the leader is killed. An append may get
 * 503. Every acknowledged line must be in the stream, once and in order.
 */
async function appendDuringFailover(
  workspace: Workspace,
  address: string,
  killLeader: () => Promise<unknown>,
): Promise<void> {
  const { root } = readTestCertificates(workspace.path("config"));
  using client = Deno.createHttpClient({
    cert: root.cert,
    key: root.key,
    caCerts: [root.ca],
  });
  const request = async (
    method: string,
    { body = null as string | null, query = "" } = {},
  ) => {
    const url = `https://${address}/v1/stream/failover${query}`;
    const headers = { "content-type": "text/plain" };
    const response = await fetch(url, { client, method, headers, body });
    const { status, headers: head } = response;
    return { status, head, text: await response.text() };
  };
  assert.equal((await request("PUT")).status, 201);
  const acknowledged: string[] = [];
  const uncertain = new Set<string>();
  const appendMore = () => {
    const goal = acknowledged.length + APPENDS;
    return until(`${goal} appends are acknowledged`, async () => {
      const line = `${acknowledged.length + uncertain.size}`;
      const { status, text } = await request("POST", { body: `${line}\n` });
      assert.ok(status === 204 || status === 503, `${status} ${text}`);
      if (status === 204) acknowledged.push(line);
      else uncertain.add(line);
      return acknowledged.length === goal;
    }, 60_000);
  };
  await appendMore();
  await Promise.all([appendMore(), killLeader()]);
  let content = "";
  for (let offset = "-1", isComplete = false; !isComplete;) {
    const { status, head, text } = await request("GET", {
      query: `?offset=${offset}`,
    });
    assert.equal(status, 200, text);
    content += text;
    offset = head.get("stream-next-offset")!;
    isComplete = head.has("stream-up-to-date");
  }
  const lines = content.trimEnd().split("\n");
  assert.deepEqual(lines.filter((line) => !uncertain.has(line)), acknowledged);
  assert.equal(new Set(lines).size, lines.length, "a line was appended twice");
}

/** Runs the suite and returns the failures and the number of passed tests. */
async function runConformance(workspace: Workspace, address: string) {
  const others = `^(?!.*(?:${EXCLUDED_TESTS.join("|")}|${SLOW_TESTS}))`;
  const reports = await Promise.all([
    runSuite(workspace, address, ["-t", others]),
    runSuite(workspace, address, ["-t", SLOW_TESTS, "--sequence.concurrent"]),
  ]);
  const all = reports.flat();
  const failed = all.filter(({ status }) => status === "failed")
    .map((test) => `${test.fullName}: ${test.failureMessages[0]}`);
  const isRun = ({ status }: TestResult) =>
    ["passed", "failed"].includes(status);
  const known = [
    ...EXCLUDED_TESTS,
    ...all.filter(isRun).map(({ fullName }) => fullName),
  ];
  const skipped = all.map(({ fullName }) => fullName)
    .filter((name) => !known.some((fragment) => name.includes(fragment)));
  assert.deepEqual(skipped, []);
  const passed = all.filter(({ status }) => status === "passed").length;
  return { failed, passed };
}

async function runSuite(
  workspace: Workspace,
  address: string,
  args: readonly string[],
): Promise<readonly TestResult[]> {
  const id = crypto.randomUUID().slice(0, 8);
  const report = workspace.path(`report-${id}.json`);
  const file = `run-${id}.test.mjs`;
  await Deno.writeTextFile(join(suite.directory, file), RUNNER);
  try {
    await new Deno.Command(suite.path, {
      args: [
        "run",
        file,
        ...args,
        // Allow for a busy machine.
        "--testTimeout=60000",
        "--reporter=json",
        `--outputFile=${report}`,
      ],
      cwd: suite.directory,
      env: {
        STREAMS_URL: `https://${address}`,
        STREAMS_CERTS: workspace.path("config"),
      },
      stdout: "null",
      stderr: "null",
    }).output();
  } finally {
    await Deno.remove(join(suite.directory, file));
  }
  const { testResults }: Report = JSON.parse(await Deno.readTextFile(report));
  return testResults.flatMap((file) => file.assertionResults);
}
