/**
 * Tests examples/worker.py, a queue worker that uses JSON over HTTP instead of
 * a client library.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { join } from "node:path";
import { initSecurityFiles } from "../../net/auth/pki.ts";
import { issueToken } from "../../net/auth/tokens.ts";
import { until } from "../e2e/support/process.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../support/agent_in_process.ts";
import { freePort } from "../support/free_port.ts";
import { Relay } from "../support/relay.ts";
import { testWith } from "../support/requirements.ts";
import { INTEROP_DIRECTORY, PYTHON, python } from "./programs.ts";

const EXAMPLES = join(INTEROP_DIRECTORY, "../../examples");
const QUEUE = { log: "mail", cursor: "workers" };

/**
 * Returns Python arguments that run the example with a short lease and poll
 * interval, and with `body` as its handler.
 */
function withHandler(body, leaseMs = 1000) {
  return [
    "-c",
    `import time, worker
def handle(job_id, data, lost):
    print("start", data, flush=True)
    ${body}
worker.handle, worker.LEASE_MS, worker.POLL_MS = handle, ${leaseMs}, 200
worker.main()`,
  ];
}

/** A running Python process and its output so far. */
class PythonWorker {
  stdout = "";
  stderr = "";

  constructor(args, env) {
    this.child = new Deno.Command(PYTHON, {
      ...{ args: ["-B", ...args], env, cwd: EXAMPLES },
      ...{ stdout: "piped", stderr: "piped" },
    }).spawn();
    const reading = ["stdout", "stderr"].map(async (name) => {
      for await (const chunk of this.child[name]) {
        this[name] += Buffer.from(chunk);
      }
    });
    this.ended = Promise.all(reading).then(() => this.child.status);
  }

  untilPrinted(pattern) {
    const hasPrinted = () => pattern.test(this.stdout + this.stderr);
    return until(`the worker prints ${pattern}`, hasPrinted).catch((cause) => {
      throw new Error(this.stdout + this.stderr, { cause });
    });
  }

  async stop() {
    this.child.kill("SIGTERM");
    assert.equal((await this.ended).code, 0, this.stderr);
  }

  async [Symbol.asyncDispose]() {
    try {
      this.child.kill("SIGKILL");
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    await this.ended;
  }
}

/**
 * Runs `test` against an agent with TLS and tokens whose topic "mail" has a job for
 * each of `jobs`. A string is both its ID and its data.
 */
async function withJobs(jobs, test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_python_" });
  try {
    initSecurityFiles({ directory });
    const tokensFile = join(directory, "tokens");
    Deno.writeTextFileSync(tokensFile, "");
    const untilMs = Date.now() + 3_600_000;
    const token = issueToken(tokensFile, { subject: "root", untilMs });
    const security = { ...tlsSecurity(directory), tokensFile };
    await withAgent(agentOptions(directory, security), async (running) => {
      const client = running.client(certificateFiles(directory, "root-client"));
      await client.queue(QUEUE.log).addBulk(
        jobs.map((job) =>
          typeof job === "string" ? { id: job, data: job } : job
        ),
      );
      await test({
        ...{ client, token, directory, port: running.agent.rpcPort },
        url: `https://${running.address}`,
        start: (args, env) =>
          new PythonWorker(args, { CONFIG_DIR: directory, ...env }),
        async queue() {
          const [{ open, failed }] = await Array.fromAsync(
            client.queues.list(),
          );
          return { open, failed };
        },
      });
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

testWith(
  python(),
  "examples/worker.py skips an agent that is down, stores results, and retries a failed one",
  () =>
    withJobs(
      [
        "one",
        { id: "bad", value: Uint8Array.of(0xff) },
        { id: "empty" },
        "two",
      ],
      async ({ start, url, queue, client }) => {
        await using worker = start([
          "worker.py",
          `https://127.0.0.1:${await freePort()}`,
          url,
        ]);
        await worker.untilPrinted(/two/);
        await worker.stop();
        assert.equal(worker.stdout, "one one\nempty None\ntwo two\n");
        assert.match(
          worker.stderr,
          /retrying\n.*job 1 failed/,
        );
        assert.deepEqual(await queue(), { open: 1, failed: 1 });
        const mail = client.queue(QUEUE.log);
        assert.deepEqual((await mail.get("one")).result, { printed: "one" });
        assert.match((await mail.get("bad")).stack, /^Traceback/);
      },
    ),
);

testWith(
  python(),
  "examples/worker.py authenticates with a token, extends the lease of a long job, and finishes it after SIGTERM",
  () =>
    withJobs(
      ["long", "next"],
      async ({ start, url, token, directory, client }) => {
        Deno.removeSync(join(directory, "root-client-key.pem"));
        const handler = withHandler("assert not lost.wait(4.5)", 2000);
        await using worker = start([...handler, url], { PROGLOG_TOKEN: token });
        await worker.untilPrinted(/start long/);
        // If the lease were not extended, this worker would get job 0 when it
        // expires.
        await using other = client.work({
          log: QUEUE.log,
          queue: QUEUE.cursor,
          retryMs: 0,
        });
        const seen = [];
        const running = other.run((job) => seen.push(job.offset));
        await worker.stop();
        await other.close();
        await running;
        assert.deepEqual([worker.stdout, worker.stderr], ["start long\n", ""]);
        assert.deepEqual(seen, [1]);
        assert.equal((await client.cursors.get(QUEUE)).nextOffset, 2);
      },
    ),
);

testWith(
  python(),
  "examples/worker.py reports a job whose lease it lost during an outage",
  () =>
    withJobs(["a"], async ({ start, port }) => {
      const relay = await Relay.start(port);
      relay.release();
      const handler = withHandler("assert not lost.wait(600)");
      await using worker = start([
        ...handler,
        `https://127.0.0.1:${relay.port}`,
      ]);
      await worker.untilPrinted(/start a/);
      await relay.close();
      await worker.untilPrinted(/retrying\n.*lost job 0: its lease expired/);
      assert.doesNotMatch(worker.stderr, /failed in attempt/);
    }),
);

testWith(
  python(),
  "examples/worker.py exits with the cause of a permanent error",
  () =>
    withJobs(["a"], async ({ start, url, client, directory }) => {
      const failsWith = async (worker, pattern) => {
        assert.equal((await worker.ended).code, 1);
        assert.match(worker.stderr, pattern);
        assert.doesNotMatch(worker.stderr, /Traceback/);
      };
      const args = ["worker.py", url];
      const other = join(directory, "other");
      await failsWith(
        start(args, { CONFIG_DIR: other }),
        /cannot load the certificates/,
      );
      initSecurityFiles({ directory: other });
      await failsWith(
        start(args, { CONFIG_DIR: other }),
        /certificate verify failed/,
      );
      await failsWith(start(args, { PROGLOG_TOKEN: "wrong" }), /HTTP 401/);
      await using worker = start(args);
      await worker.untilPrinted(/^a a\n/);
      await client.logs.delete(QUEUE.log);
      await failsWith(worker, /HTTP 404/);
    }),
);

testWith(
  python(),
  "examples/worker.py finds the files of an invitation, and the token of `users create`",
  () =>
    withJobs(["one"], async ({ start, url, token, directory, client }) => {
      const home = join(directory, "invited");
      const context = join(home, "contexts/shop");
      Deno.mkdirSync(context, { recursive: true });
      const install = (from, to) =>
        Deno.copyFileSync(join(directory, from), join(context, to));
      install("ca.pem", "ca.pem");
      {
        const env = { CONFIG_DIR: home, PROGLOG_AUTH_TOKEN: token };
        await using worker = start([...withHandler("pass"), url], env);
        await worker.untilPrinted(/start one/);
        await worker.stop();
      }
      install("root-client.pem", "client.pem");
      install("root-client-key.pem", "client-key.pem");
      await client.queue(QUEUE.log).add("two");
      await using worker = start([...withHandler("pass"), url], {
        CONFIG_DIR: home,
      });
      await worker.untilPrinted(/start two/);
    }),
);
