/** Tests the Kafka listener of a real agent with kcat and rsyslog, over TLS. */
import assert from "node:assert/strict";
import { Daemon } from "../bench/rig/processes.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import {
  type CommandResult,
  until,
  Workspace,
} from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { type ClientSettings, KafkaCluster } from "./kafka/cluster.ts";
import { kcat, RSYSLOGD, rsyslogKafka } from "./programs.ts";

/** Compressible lines, because librdkafka sends other batches uncompressed. */
const LINES = Array.from(
  { length: 2_000 },
  (_, n) => `line ${n} ${"é".repeat(n % 50)}.\n`,
).join("");

interface KcatOptions {
  readonly stdin?: string;
  /** Defaults to the settings of `root`. */
  readonly settings?: ClientSettings;
}

function tryKcat(
  cluster: KafkaCluster,
  args: string[],
  { stdin = "", settings = cluster.withCertificate() }: KcatOptions = {},
): Promise<CommandResult> {
  const flags = Object.entries(settings)
    .flatMap(([name, value]) => ["-X", `${name}=${value}`]);
  return cluster.nodes.workspace.run(
    [...flags, "-X", "fetch.wait.max.ms=20", ...args],
    { program: ["timeout", "60", "kcat"], stdin },
  );
}

/** Runs kcat, asserts that it succeeds, and returns its stdout. */
async function runKcat(...args: Parameters<typeof tryKcat>): Promise<string> {
  const { code, stdout, stderr } = await tryKcat(...args);
  assert.equal(code, 0, stderr);
  return stdout;
}

const KCAT_STEPS: Record<string, (cluster: KafkaCluster) => Promise<void>> = {
  async "writes with each codec what kcat and proglog consume read"(cluster) {
    await cluster.nodes.run("topics", "create", "codecs");
    const codecs = ["gzip", "snappy", "lz4", "zstd"];
    for (const codec of codecs) {
      const { code, stderr } = await tryKcat(
        cluster,
        ["-P", "-t", "codecs", "-z", codec, "-d", "msg"],
        { stdin: LINES },
      );
      assert.equal(code, 0, stderr);
      // librdkafka silently omits a codec that the broker seems not to support.
      assert.match(stderr, new RegExp(`Produce MessageSet .*, ${codec}\\)`));
    }
    const expected = LINES.repeat(codecs.length);
    const read = ["-C", "-t", "codecs", "-e", "-X", "check.crcs=true"];
    assert.equal(await runKcat(cluster, read), expected);
    const { stderr } = await tryKcat(cluster, [...read, "-d", "fetch,msg"]);
    assert.match(stderr, /Enqueue .*, (snappy|lz4|zstd)\)/);
    assert.equal(await cluster.nodes.run("consume", "--log=codecs"), expected);
  },

  async "lists a log as a topic, and reads what proglog produce wrote"(
    cluster,
  ) {
    await cluster.nodes.run("topics", "create", "native");
    await cluster.nodes.run(
      "produce",
      "--log=native",
      "--key=k",
      "a",
      "b",
      "c",
    );
    assert.match(
      await runKcat(cluster, ["-L"]),
      /topic "native" with 1 partitions/,
    );
    const lastTwo = ["-C", "-t", "native", "-o", "-2", "-e", "-f", "%o %k %s;"];
    assert.equal(await runKcat(cluster, lastTwo), "1 k b;2 k c;");
  },

  async "continues at the committed offset of its group"(cluster) {
    await cluster.nodes.run("topics", "create", "jobs");
    const read = [
      "-G",
      "team",
      "-X",
      "auto.offset.reset=earliest",
      "-e",
      "jobs",
    ];
    for (const stdin of ["a\nb\n", "c\n"]) {
      await runKcat(cluster, ["-P", "-t", "jobs"], { stdin });
      assert.equal(await runKcat(cluster, read), stdin);
    }
    assert.match(
      await cluster.nodes.run("topics", "describe", "jobs", "--partition", "0"),
      /^group team +3 /m,
    );
  },

  async "reads to the end of a compacted log"(cluster) {
    await cluster.nodes.run("topics", "create", "state", "--compact");
    await runKcat(cluster, ["-P", "-t", "state", "-K", ":", "-Z"], {
      stdin: "a:1\nb:1\nc:1\nb:2\na:\n",
    });
    await cluster.nodes.run("cluster", "pack");
    const read = ["-C", "-t", "state", "-e", "-Z", "-f", "%o %k %s;"];
    assert.equal(await runKcat(cluster, read), "2 c 1;3 b 2;4 a NULL;");
  },

  async "authenticates with a token, and fails with a wrong one"(cluster) {
    await cluster.nodes.run("topics", "create", "alice-notes");
    const options = { settings: cluster.withToken(), stdin: "note\n" };
    await runKcat(cluster, ["-P", "-t", "alice-notes"], options);
    const read = ["-C", "-t", "alice-notes", "-e"];
    assert.equal(await runKcat(cluster, read, options), "note\n");
    const { code, stdout, stderr } = await tryKcat(cluster, ["-L", "-m", "2"], {
      settings: cluster.withToken("wrong"),
    });
    assert.deepEqual({ code, stdout }, { code: 1, stdout: "" });
    assert.match(stderr, /SASL authentication error/);
  },

  async "logs in with a password and each mechanism"(cluster) {
    const password = "pass,=wörd";
    await using client = clusterClient(cluster.nodes);
    await client.access.setPassword(
      { subject: "alice", password },
      { force: true },
    );
    await cluster.nodes.run("topics", "create", "alice-login");
    for (const mechanism of ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]) {
      const settings = {
        ...cluster.withToken(password),
        "sasl.mechanism": mechanism,
      };
      assert.match(await runKcat(cluster, ["-L"], { settings }), /alice-login/);
    }
  },

  async "is denied a topic that the policy does not grant"(cluster) {
    await cluster.nodes.run("topics", "create", "secret");
    const options = {
      settings: cluster.withCertificate("nobody"),
      stdin: "x\n",
    };
    for (const mode of ["-P", "-C"]) {
      const result = await tryKcat(cluster, [mode, "-t", "secret"], options);
      assert.equal(result.code, 1);
      assert.match(result.stderr, /Topic authorization failed/);
    }
    assert.equal(await cluster.nodes.run("consume", "--log=secret"), "");
  },
};

testWith(
  kcat(),
  "kcat works with an agent",
  (context) =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 1);
      for (const [name, step] of Object.entries(KCAT_STEPS)) {
        await context.step(name, () => step(cluster));
      }
    }),
);

testWith(
  rsyslogKafka(),
  "rsyslog ships the lines of a file to a log",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 1);
      await using client = clusterClient(cluster.nodes);
      await client.logs.create("syslog");
      await Deno.writeTextFile(workspace.path("app.log"), LINES);
      const configFile = workspace.path("rsyslog.conf");
      await Deno.writeTextFile(configFile, formatRsyslogConfig(cluster));
      const rsyslog = new Daemon([RSYSLOGD, "-n", "-iNONE", "-f", configFile], {
        logPath: workspace.path("rsyslog.out"),
      });
      try {
        await until("rsyslog has shipped all lines", async () => {
          rsyslog.assertRunning();
          const { nextOffset } = await client.logs.describe("syslog");
          return nextOffset >= LINES.match(/\n/g)!.length;
        });
      } finally {
        await rsyslog.stop();
      }
      assert.equal(await cluster.nodes.run("consume", "--log=syslog"), LINES);
    }),
);

function formatRsyslogConfig(cluster: KafkaCluster): string {
  const { workspace } = cluster.nodes;
  const settings = Object.entries({
    ...cluster.withCertificate(),
    "enable.idempotence": "true",
    "compression.codec": "lz4",
  }).map(([name, value]) => `${name}=${value}`);
  return `
global(workDirectory="${workspace.directory}")
module(load="imfile")
module(load="omkafka")
template(name="line" type="string" string="%msg%")
input(type="imfile" file="${
  workspace.path("app.log")
}" tag="app" ruleset="ship")
ruleset(name="ship") {
  action(type="omkafka" topic="syslog" template="line"
    broker=${JSON.stringify(cluster.brokers)}
    confParam=${JSON.stringify(settings)})
}
`;
}
