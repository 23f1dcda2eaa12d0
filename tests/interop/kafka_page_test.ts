/**
 * Runs the examples of docs/kafka.md and examples/kafka against a real agent.
 * Only the port differs from the originals.
 */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { freePort } from "../support/free_port.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Terminal } from "../support/terminal.ts";
import { runPage } from "../support/transcript.ts";
import { javaArguments, kafkaJars } from "./jvm/maven.ts";
import {
  confluentKafka,
  goWithModules,
  kafkaJs,
  kcat,
  PYTHON,
} from "./programs.ts";

const DOCUMENTED_ADDRESS = "127.0.0.1:9092";

/** The module that pins the version of Sarama. */
const GO_MODULE = new URL("restarts/go", import.meta.url).pathname;

/** Returns a file of examples/kafka, with `address` in place of the documented one. */
async function readExample(
  { name, address }: { name: string; address: string },
): Promise<string> {
  const file = new URL(`../../examples/kafka/${name}`, import.meta.url);
  const code = await Deno.readTextFile(file);
  return code.replaceAll(DOCUMENTED_ADDRESS, address);
}

async function runCommand(
  workspace: Workspace,
  agent: AgentProcess,
  args: readonly string[],
): Promise<string> {
  const result = await workspace.run([...args, ...agent.address]);
  assert.equal(result.code, 0, result.stderr);
  return result.stdout;
}

/** An example that prints the record that it has appended. */
interface Example {
  /** The name of the file. */
  readonly name: string;
  readonly interpreter: readonly string[];
  readonly env?: Record<string, string>;
  readonly runsUntilInterrupted?: boolean;
}

/** Starts an agent as the page describes, and runs an example against it. */
function checkExample(example: Example): Promise<void> {
  const { name, interpreter, env = {} } = example;
  return Workspace.use(async (workspace) => {
    const address = `127.0.0.1:${await freePort()}`;
    const agent = await workspace.agent({ args: ["--kafka-addr", address] });
    const create = ["topics", "create", "orders", "--partitions", "3"];
    await runCommand(workspace, agent, create);

    const file = workspace.path(name);
    await Deno.writeTextFile(file, await readExample({ address, name }));
    const cwd = workspace.path("config");
    const terminal = Terminal.open([...interpreter, file], { cwd, env });
    try {
      await terminal.waitForOutput(/^hello$/m);
      if (!example.runsUntilInterrupted) {
        assert.equal(await terminal.ended(), 0, terminal.text);
      }
    } finally {
      await terminal.interrupt();
    }
    const consume = ["consume", "--topic", "orders"];
    assert.equal(await runCommand(workspace, agent, consume), "hello\n");
    if (example.runsUntilInterrupted) return;
    const group = await runCommand(workspace, agent, [
      "groups",
      "describe",
      "billing",
    ]);
    assert.match(group, /^orders +\d +1 +1 +0\b/m);
  });
}

Deno.test("docs/kafka.md: the service is that of one-node.yaml, which the container's test runs", async () => {
  const blocks = await readCodeBlocks("docs/kafka.md");
  const { code } = blocks.find(({ name }) => name === "service")!;
  const file = new URL("../../deploy/compose/one-node.yaml", import.meta.url);
  const { image, environment } =
    parse(await Deno.readTextFile(file)).services.kafka;
  // The page omits the variables that only the file's console needs.
  delete environment.PROGLOG_RPC_ADDR;
  delete environment.PROGLOG_ADVERTISE_RPC_ADDR;
  assert.deepEqual(parse(code).services.kafka, { image, environment });
});

const JARS = kafkaJars();

/** Returns the shell command that runs one of Kafka's tools. */
function toolCommand(name: string): string {
  const java = javaArguments(`'${JARS.classPath}'`);
  return ["java", ...java, `org.apache.kafka.tools.${name}`].join(" ");
}

testWith(
  allOf(kcat(), JARS),
  "docs/kafka.md: kcat and the Java client print what the page shows",
  () =>
    runPage("docs/kafka.md", {
      before: ["proglog certs init"],
      replacements: {
        "kafka-console-consumer.sh": toolCommand("consumer.ConsoleConsumer"),
        "kafka-console-share-consumer.sh": toolCommand(
          "consumer.ConsoleShareConsumer",
        ),
      },
    }),
);

const KAFKA_JS = kafkaJs();
testWith(KAFKA_JS, "docs/kafka.md: the Node example works", () =>
  checkExample({
    name: "orders.cjs",
    interpreter: ["node"],
    env: KAFKA_JS.env,
    runsUntilInterrupted: true,
  }));

testWith(
  confluentKafka(),
  "docs/kafka.md: the Python example works",
  () => checkExample({ name: "orders.py", interpreter: [PYTHON] }),
);

testWith(
  confluentKafka(),
  "docs/kafka.md: the example with transactions works",
  () =>
    Workspace.use(async (workspace) => {
      const address = `127.0.0.1:${await freePort()}`;
      const agent = await workspace.agent({ args: ["--kafka-addr", address] });
      const run = (line: string) =>
        runCommand(workspace, agent, line.split(" "));
      for (const topic of ["orders", "bills"]) {
        await run(`topics create ${topic}`);
      }
      await run("produce --topic orders plums figs");
      const file = workspace.path("billing.py");
      await Deno.writeTextFile(
        file,
        await readExample({ address, name: "billing.py" }),
      );
      const terminal = Terminal.open([PYTHON, file], {
        cwd: workspace.path("config"),
      });
      try {
        await terminal.waitForOutput(/^billed figs$/m);
      } finally {
        await terminal.interrupt();
      }
      assert.equal(
        await run("consume --topic bills"),
        "bill for plums\nbill for figs\n",
      );
      assert.match(
        await run("groups describe billing"),
        /^orders +0 +2 +2 +0\b/m,
      );
    }),
);

testWith(
  goWithModules(),
  "docs/kafka.md: the Go example works",
  async () => {
    // The first build compiles the libraries, which can exceed the terminal's timeout.
    const source = new URL("../../examples/kafka/orders.go", import.meta.url);
    const args = ["build", "-C", GO_MODULE, "-o", "/dev/null", source.pathname];
    const { success, stderr } = await new Deno.Command("go", { args }).output();
    assert.ok(success, new TextDecoder().decode(stderr));
    await checkExample({
      name: "orders.go",
      // The program runs in the directory of the certificates, outside the module.
      interpreter: [
        ...["sh", "-ec"],
        `go build -C "${GO_MODULE}" -o "$PWD/orders" "$0"; exec ./orders`,
      ],
    });
  },
);
