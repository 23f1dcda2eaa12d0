/**
 * Follows docs/reference/disaster_recovery.md after real damage and loss.
 * Transactions commit and abort throughout, and one is open during each procedure.
 */
import assert from "node:assert/strict";
import { cp, readFile, rm, writeFile } from "node:fs/promises";
import { KAFKA_ERROR } from "../../net/protocol/kafka/error_codes.ts";
import { Cluster } from "./support/cluster.ts";
import { CREDITS, DEBITS, Ledger } from "./support/ledger.ts";
import { readScript, runShell } from "./support/page_commands.ts";
import { Workspace } from "./support/process.ts";
import {
  destroyNodes,
  directoryArchive,
  enableArchive,
  listFiles,
  PACKS,
  SEGMENTS,
} from "./support/storage.ts";

const NODE = "node-1";
const PADDING_COUNT = 25;

async function runBlock(
  { workspace }: Cluster,
  name: string,
  placeholders,
): Promise<void> {
  const script = await readScript("reference/disaster_recovery.md", name);
  // An operator continues after `repair verify` has reported the damage.
  const commands = script.replace(
    "proglog repair verify DATA",
    "if $&; then exit 1; fi",
  );
  await runShell(workspace, commands, { placeholders });
}

/** Flips a bit in the command that initialized the ledger's producer. */
async function damageFirstCommand(directory: string): Promise<void> {
  const [path] = listFiles(directory, SEGMENTS).sort();
  const bytes = await readFile(path);
  assert(bytes.includes("teller"));
  bytes[bytes.indexOf("teller")] ^= 1;
  await writeFile(path, bytes);
  // The index file has a copy of the command.
  await rm(path.replace(/segment$/, "index"), { force: true });
}

/** Asserts that the open transfer cannot commit, and that its producer must stop. */
async function assertFenced(
  ledger: Ledger,
  finish: () => Promise<boolean>,
): Promise<void> {
  await ledger.untilCommitted();
  assert.equal(await finish(), false);
  assert.equal(ledger.fatalErrors.at(-1)?.code, KAFKA_ERROR.PRODUCER_FENCED);
}

Deno.test("disaster_recovery.md,  Damage: a repair keeps a transaction open, and a trim fences it", () =>
  Workspace.use(async (workspace) => {
    const args = () => ["--segment-bytes-max", "1MiB"];
    const cluster = await Cluster.start(workspace, {
      count: 1,
      hasKafka: true,
      args,
    });
    const paths = {
      DATA: cluster.dataDirectory(NODE),
      COPY: workspace.path("copy"),
    };
    await using ledger = await Ledger.start(cluster);
    for (let n = 0; n < PADDING_COUNT; n += 5) {
      await cluster.run("produce", ...Array(5).fill("x".repeat(60_000)));
    }
    await ledger.untilCommitted(2);
    const credits = (await cluster.run("consume", "--log", CREDITS)).trim();
    // The name of a transfer ends with the offset after it.
    const intactOffset = credits.split("-").at(-1)!;
    await ledger.untilCommitted(3);

    let finish = await ledger.open();
    await cluster.agent(NODE).stop("SIGKILL");
    await cp(paths.DATA, paths.COPY, { recursive: true });
    await damageFirstCommand(paths.DATA);
    await runBlock(cluster, "repair", paths);
    await cluster.launch(NODE);
    assert.equal(await finish(), true);

    finish = await ledger.open();
    await cluster.agent(NODE).stop("SIGKILL");
    await damageFirstCommand(paths.DATA);
    await cluster.launch(NODE);
    const trim = [
      "topics",
      "trim",
      "default",
      "--before",
      `${PADDING_COUNT}`,
      "--yes",
    ];
    assert.match(
      await cluster.run(...trim, "--dry-run"),
      /stop the consumers first/,
    );
    await cluster.run(...trim);
    for (const log of [DEBITS, CREDITS]) {
      await cluster.run(
        "topics",
        "trim",
        log,
        "--before",
        intactOffset,
        "--yes",
      );
    }
    await cluster.agent(NODE).untilLogged("dropped damaged entries");
    await assertFenced(ledger, finish);
    await ledger.check({ mayLose: true });
  }));

for (const home of ["on disk", "in an archive"]) {
  Deno.test(`disaster_recovery.md,  Lost records ${home}: accept-loss fences the producers, unlike its dry run`, () =>
    Workspace.use(async (workspace) => {
      const cluster = await Cluster.start(workspace, {
        count: 1,
        hasKafka: true,
      });
      const isArchived = home === "in an archive";
      if (isArchived) await enableArchive(cluster, directoryArchive(workspace));
      await using ledger = await Ledger.start(cluster);
      await cluster.run("cluster", "pack");
      const packs = isArchived
        ? listFiles(workspace.path("archive"), "*/packs/*")
        : listFiles(cluster.dataDirectory(NODE), PACKS);
      for (const path of packs) await rm(path);
      await ledger.untilCommitted(3);
      let finish = await ledger.open();
      const findDamage = isArchived
        ? ["backup", "verify", "--deep"]
        : ["consume", "--log", DEBITS, "--consistency", "leader"];
      const found = await workspace.run([...findDamage, ...cluster.addresses]);
      assert.notEqual(found.code, 0);
      assert.match(found.stdout + found.stderr, isArchived ? /debits/ : /pack/);
      assert.match(
        await cluster.run("repair", "accept-loss", "--dry-run"),
        /debits[^]*from its cache[^]*--consistency local[^]*fences/,
      );
      assert.equal(await finish(), true);

      finish = await ledger.open();
      const loss = JSON.parse(
        await cluster.run("repair", "accept-loss", "--json", "--yes"),
      );
      await assertFenced(ledger, finish);
      const end = Math.max(...loss.lost.map(({ end_offset }) => end_offset));
      for (const log of [DEBITS, CREDITS]) {
        await cluster.run("topics", "trim", log, "--before", `${end}`, "--yes");
      }
      await ledger.check({ mayLose: true });
    }));
}

Deno.test("disaster_recovery.md,  Lost majority: a producer whose debit was lost cannot commit its credit", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { hasKafka: true });
    await using ledger = await Ledger.start(cluster);
    const [survivor] = cluster.others(await cluster.leader());
    await cluster.agent(survivor).stop("SIGKILL");
    const finish = await ledger.open();
    await ledger.untilCommitted();
    await destroyNodes(cluster, cluster.others(survivor));
    await runBlock(cluster, "recover", {
      DATA: cluster.dataDirectory(survivor),
    });
    await cluster.launch(survivor);
    const join = ["--join", cluster.seed(survivor)];
    await Promise.all(
      cluster.others(survivor).map((name) => cluster.launch(name, join)),
    );
    await cluster.untilVoters(cluster.names);
    await assertFenced(ledger, finish);
    await ledger.check({ mayLose: true });
  }));
