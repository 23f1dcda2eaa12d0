/**
 * Follows docs/tutorial.md as a new user would, starting from the packed npm
 * packages. Neither Deno nor a checkout is on the PATH. A private network
 * namespace lets the test use the documented ports.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium as playwright } from "../support/browser_tools.ts";
import { packClient } from "../../scripts/release/pack.ts";
import { packProgram } from "../../scripts/release/pack_program.ts";
import { runProgram } from "../../scripts/tools/run_program.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { THREAD_ID } from "../support/thread_id.ts";
import { Transcript } from "../support/transcript.ts";
import {
  CHROMIUM,
  chromium,
  kcat,
  namespaces,
  nodeRuntime,
} from "./programs.ts";

const node = nodeRuntime();
/** The programs besides Node that the tutorial, npm and the package need. */
const PROGRAMS = [
  "npm",
  "npx",
  "sh",
  "env",
  "readlink",
  "uname",
  "kcat",
  "cat",
];
const NAMESPACE = `tutorial-${THREAD_ID}`;

const ALL_RECORDS = /^0 2 apples\n1 1 pear\n2 7 plums\n3 5 figs\n4 1 melon\n/;

testWith(
  allOf(node, namespaces(), kcat(), chromium()),
  "docs/tutorial.md: every step works, from installation to Kafka, the browser and Node",
  (t) =>
    withTutorial(async (user, directory) => {
      await t.step("install", () => install(user, directory));
      await t.step("startTestAgent()", () => runTestExample(user));
      await user.runUntil("failover");
      const { servers } = JSON.parse(
        await user.type("proglog cluster servers --json"),
      );
      const leader = servers.find((server) => server.is_leader).id;
      await killAgent(leader);
      await user.run("failover");
      // Without a terminal, only a restart of `proglog dev` revives the node.
      await user.stopJobs();
      await user.run("dev");
      await user.runUntil("program");
      await browse(user, directory);
      await user.runRest();
      const others = servers.filter(({ id }) => id !== leader);
      for (
        const { id: name } of scale({ small: others.slice(0, 1), full: others })
      ) {
        await t.step(`kill ${name}`, async () => {
          await user.stopJobs();
          await user.run("dev");
          await killAgent(name);
          const output = await user.type(
            `proglog produce --topic fruit "without ${name}" >/dev/null
            node read.mjs`,
          );
          assert.match(output, ALL_RECORDS);
          assert.match(output, new RegExp(`^\\d without ${name}$`, "m"));
        });
      }
    }),
);

/** Runs the test that the client's README shows, on Node and on Deno. */
async function runTestExample(user: Transcript): Promise<void> {
  const { name, code } = (await readCodeBlocks("net/client/README.md"))
    .find(({ name }) => name === "app.test.mjs");
  const forDeno = code.replace(/import test .*/, "const test = Deno.test;");
  for (
    const [runner, program] of [
      ["node --test", code],
      [`${Deno.execPath()} test -A --no-check`, forDeno],
    ]
  ) {
    user.write(name, program);
    assert.match(await user.type(`${runner} ${name}`), /a signup is stored/);
  }
}

/** Kills an agent in the test's namespace, as the keys of `proglog dev` do. */
async function killAgent(name: string): Promise<void> {
  const output = await runProgram("ip", ["netns", "pids", NAMESPACE]);
  const pids = new TextDecoder().decode(output).trim().split("\n").filter((
    pid,
  ) =>
    Deno.readTextFileSync(`/proc/${pid}/cmdline`).split("\0").includes(name)
  );
  assert.equal(pids.length, 1, name);
  Deno.kill(Number(pids[0]), "SIGKILL");
}

/** Views the records in the running console, and appends one. */
async function browse(user: Transcript, directory: string): Promise<void> {
  const console = user.jobs.at(-1);
  const program = join(directory, "chromium.sh");
  const script =
    `#!/bin/sh\nexec ip netns exec ${NAMESPACE} ${CHROMIUM} "$@"\n`;
  await Deno.writeTextFile(program, script, { mode: 0o755 });
  const browser = await playwright.launch({
    executablePath: program,
    args: ["--no-sandbox"],
  });
  try {
    const page = await browser.newPage();
    await page.goto(/http:\S+/.exec(console.text)?.[0] ?? "");
    await page.getByText("All 3 nodes are up").waitFor();
    await page.getByRole("link", { name: "Topics" }).click();
    await page.getByRole("link", { name: "fruit", exact: true }).click();
    await page.getByText("7 plums").waitFor();
    await page.getByRole("button", { name: "New record" }).click();
    await page.getByLabel("Value").fill("1 melon");
    await page.getByRole("button", { name: "Append" }).click();
    await page.getByText("Appended at offset 4").waitFor();
  } finally {
    await browser.close();
    await console.interrupt();
  }
}

/** Runs `test` in the namespace, with a minimal PATH and a spare directory. */
async function withTutorial(
  test: (user: Transcript, directory: string) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_tutorial_" });
  const path = join(directory, "bin");
  await linkPrograms(path);
  try {
    await runProgram("ip", ["netns", "add", NAMESPACE]);
    await runProgram("ip", ["-n", NAMESPACE, "link", "set", "lo", "up"]);
    await Transcript.use("docs/tutorial.md", {
      namespace: NAMESPACE,
      path,
      background: /^proglog console/,
      // The third node may still be catching up.
      eventually: /^proglog status/,
      // npm warns about the oldest supported Node.
      env: { npm_config_loglevel: "error" },
    }, (user) => test(user, directory));
  } finally {
    await runProgram("ip", ["netns", "del", NAMESPACE]);
    await Deno.remove(directory, { recursive: true });
  }
}

/** Creates a directory with links to the programs that the user has. */
async function linkPrograms(directory: string): Promise<void> {
  await Deno.mkdir(directory);
  await Deno.symlink(await Deno.realPath(node.path), join(directory, "node"));
  for (const name of PROGRAMS) {
    const found = await runProgram("sh", ["-c", `command -v ${name}`]);
    const path = await Deno.realPath(new TextDecoder().decode(found).trim());
    await Deno.symlink(path, join(directory, name));
  }
}

/**
 * Runs the installation command. It is the only step outside the namespace,
 * because it needs the npm registry.
 */
async function install(user: Transcript, directory: string): Promise<void> {
  const dist = join(directory, "dist");
  await Deno.mkdir(dist);
  await packProgram(join(dist, "proglog.tgz"));
  await packClient(join(dist, "proglog-client.tgz"));
  const { success, stderr } = await new Deno.Command("/bin/sh", {
    args: ["-euc", user.block("install").code.replaceAll("CLONE", directory)],
    cwd: user.home,
    env: {
      PATH: join(directory, "bin"),
      npm_config_prefer_offline: "true",
      npm_config_audit: "false",
    },
  }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
}
