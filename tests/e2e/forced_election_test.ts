/**
 * Follows "Blocked election" in docs/reference/disaster_recovery.md after a power
 * loss that leaves committed, aborted and open transactions on a single node.
 */
import assert from "node:assert/strict";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { Cluster } from "./support/cluster.ts";
import { CREDITS, DEBITS, Ledger } from "./support/ledger.ts";
import { runShell } from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";

const FIRST_LOST = "the first lost record";
/** The range of the state file that holds the commit hint, which is not synced. */
const HINT_RANGE = [8192, 8208] as const;

Deno.test("docs/reference/disaster_recovery.md: an operator forces a blocked election, and recovers whole transactions", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { hasKafka: true });
    await using ledger = await Ledger.start(cluster);
    const intact = await cluster.leader();
    const [damaged, lagging] = cluster.others(intact);
    const run = async (...args: string[]): Promise<string> => {
      const { stdout, stderr } = await workspace.run([
        ...args,
        ...cluster.agent(damaged).address,
      ]);
      return stdout + stderr;
    };
    assert.match(
      await run("repair", "force-election", "--yes"),
      /Cannot force an election: \S+ leads/,
    );

    const finishTransfer = await ledger.open();
    await cluster.agent(lagging).stop("SIGKILL");
    await cluster.run("produce", FIRST_LOST);
    assert(await finishTransfer());
    await ledger.untilCommitted(3);
    await ledger.open();
    await losePower(cluster, { intact, damaged });

    await cluster.launch(damaged);
    assert.match(
      await run("repair", "force-election"),
      /1 of 3 voters can be reached/,
    );
    await cluster.launch(lagging);
    await cluster.agent(damaged).untilLogged(
      `the election waits for ${intact}`,
    );
    const waiting = new RegExp(
      `waits for ${intact}.*proglog repair force-election`,
    );
    assert.match(
      await run("repair", "force-election", "--dry-run"),
      /at risk: every record.*repeat recent revocations/s,
    );
    assert.match(await run("produce", "x", "--timeout", "2s"), waiting);
    assert.match(
      await run("status", "--check", "--wait", "--timeout", "1s"),
      waiting,
    );

    assert.match(await runBlock(cluster, "force"), /^forced an election/m);
    assert.match(
      await run("doctor", "history", "--events"),
      /act=ForceElection/,
    );
    await ledger.untilCommitted();
    const loss = new RegExp(`a forced election without ${intact} `);
    for (
      const args of [
        ["status", "--check"],
        ["doctor", "history"],
        ["cluster", "remove", intact, "--dry-run"],
      ]
    ) {
      const output = await run(...args);
      assert.match(output, loss);
      assert.doesNotMatch(output, /proglog cluster remove/);
    }

    await cluster.launch(intact);
    await until(
      "the records are saved",
      async () => /saved \d+ records/.test(await run("status", "--check")),
    );
    const DATA = cluster.dataDirectory(intact);
    for (const NAME of [DEBITS, CREDITS, "default"]) {
      const output = await runBlock(cluster, "append", { DATA, NAME });
      for (const reason of ["aborted", "open", "partial"]) {
        assert.match(output, new RegExp(`"transaction":"${reason}"`));
      }
      assert.match(
        output,
        /^0:\d+(\.\.\d+)?$/m,
        `nothing was appended to ${NAME}`,
      );
    }
    const { stderr } = await workspace.run([
      "repair",
      "discarded",
      DATA,
      "--log",
      CREDITS,
    ]);
    assert.match(stderr, /withheld \d+ records? \(at \d+.*only a part/);
    assert.match(await run("status", "--check"), loss);
    await runBlock(cluster, "dismiss", { DATA });
    assert.doesNotMatch(
      await run("status", "--check"),
      /forced election|saved/,
    );
    assert.equal(await cluster.run("consume"), `${FIRST_LOST}\n`);
    await ledger.check({ mayLose: true });
  }));

/** Runs a named code block of the page. */
async function runBlock(
  cluster: Cluster,
  name: string,
  placeholders: Record<string, string> = {},
): Promise<string> {
  const blocks = await readCodeBlocks("docs/reference/disaster_recovery.md");
  const { code } = blocks.find((block) => block.name === name)!;
  const addresses = cluster.addresses.filter((arg) => arg !== "--addr");
  return await runShell(cluster.workspace, code, { placeholders, addresses });
}

/** Kills two nodes, tears their commit hints, and zeroes the end of one log. */
async function losePower(
  cluster: Cluster,
  { intact, damaged }: { intact: string; damaged: string },
): Promise<void> {
  await Promise.all([intact, damaged].map(async (name) => {
    await cluster.agent(name).stop("SIGKILL");
    const path = `${cluster.dataDirectory(name)}/groups/0/state`;
    await writeFile(path, (await readFile(path)).fill(0, ...HINT_RANGE));
  }));
  const directory = `${cluster.dataDirectory(damaged)}/groups/0/log`;
  const name = (await readdir(directory)).sort().findLast((it) =>
    it.endsWith(".segment")
  );
  const bytes = await readFile(`${directory}/${name}`);
  await writeFile(
    `${directory}/${name}`,
    bytes.fill(0, bytes.indexOf(FIRST_LOST)),
  );
}
