/** Runs the commands of docs/security.md and of the reference pages on access. */
import assert from "node:assert/strict";
import { START_AGENT, Transcript } from "../../support/transcript.ts";
import { readScript } from "../support/page_commands.ts";
import { until } from "../support/process.ts";

const BEFORE = [
  ...START_AGENT,
  "proglog topics create orders && proglog produce --topic orders plums",
];

Deno.test("docs/security.md: the commands print what the page shows", () =>
  Transcript.use("docs/security.md", { before: BEFORE }, async (shell) => {
    await shell.runRest();
    await checkGrants(shell);
    assert.match(
      await shell.type(await readScript("reference/access.md", "export")),
      /would apply 0[^]*applied 0/,
    );
    const listKeys = () => shell.type("proglog cluster gossip keys list");
    const oldKeys = await listKeys();
    await shell.type(await readScript("reference/certificates.md", "gossip"));
    const newKeys = await listKeys();
    assert.notEqual(newKeys, oldKeys);
    assert.equal(newKeys.split("\n").length, oldKeys.split("\n").length);
  }));

/** Checks rows of the table of grants, with `grants-only` on. */
async function checkGrants(shell: Transcript): Promise<void> {
  const page = await Deno.readTextFile(
    new URL("../../../docs/security.md", import.meta.url),
  );
  const createUser = (name: string, task: string) => {
    const [, grants] = new RegExp(`^\\| ${task} +\\| \`(.*)\``, "m").exec(
      page,
    )!;
    const flags = grants.split(" ").map((grant) => `--grant ${grant}`);
    return `proglog users create ${name} ${flags.join(" ")} > ${name}.token`;
  };
  const output = await shell.type(`
    ${createUser("reader", "read it with a cursor")}
    proglog consume --topic orders --cursor billing --count 1 --token-file reader.token
    ${createUser("monitor", "monitor the cluster")}
    proglog status --token-file monitor.token || [ $? = 3 ]
    ${createUser("worker", "work on its jobs")}
    proglog topics create jobs && proglog produce --topic jobs bad good`);
  assert.match(output, /^plums$[^]*voters/m);
  // The first job dies, which must not keep the worker from completing the second.
  const worker = shell.start(
    "proglog work jobs --token-file worker.token --max-attempts 1 --exec 'grep good'",
  );
  await worker.waitForOutput(/^good$/m);
  await until(
    "the second job is done",
    async () =>
      /state +done/.test(await shell.type("proglog queues show jobs 1")),
  );
  await shell.type(`
    ${createUser("team", "create and use own topics")}
    proglog topics create shop-mail --token-file team.token
    proglog produce --topic shop-mail hello --token-file team.token`);
  await shell.start("proglog work shop-mail --token-file team.token --exec cat")
    .waitForOutput(/^hello$/m);
}
