/** Tests the command tree: what it shows and what it loads. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { buildProgram } from "../../cli/main.ts";
import {
  commandPath,
  findOption,
  visibleCommands,
} from "../../cli/options/options.ts";
import { SETTING_NAMES } from "../../cli/options/setting_names.ts";
import { collectOptionNames } from "../../cli/options/settings.ts";
import { TestCluster } from "./support/cluster.ts";
import { proglog } from "./support/proglog.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
const PROGRAM = await buildProgram();

/** Returns the commands that the leading words select, from the top level down. */
function findCommands(words: string[], parent = PROGRAM): Command[] {
  const child = parent.commands.find((other) => other.name() === words[0]);
  return child ? [child, ...findCommands(words.slice(1), child)] : [];
}

Deno.test("the main help lists 23 commands, help and completion on one screen", async () => {
  const { out } = await proglog(["--help"]);
  const names = [...out.matchAll(/^ {2}([a-z-]+) /gm)].map(([, name]) => name);
  assert.equal(
    names.join(" "),
    "produce consume get transact copy work queues topics groups console " +
      "dev agent invite certs users access tokens config " +
      "status doctor cluster backup repair help completion",
  );
  assert.ok(out.split("\n").length <= 40, out);
});

Deno.test("agent --help starts with a dozen options, and groups the others", async () => {
  const { out } = await proglog(["agent", "--help"]);
  const common = /^Options:\n([^]*?)\n\n/m.exec(out)![1];
  assert.equal(common.match(/^ {2}--/gm)!.length, 12);
  assert.match(common, /--data-dir[^]*--join/);
  assert.match(out, /^Kafka:\n {2}--advertise-kafka-addr/m);
});

Deno.test("the help lists every command", () => {
  const findHidden = (command: Command): string[] =>
    command.commands.flatMap((child) =>
      visibleCommands(command).includes(child)
        ? findHidden(child)
        : commandPath(child)
    );
  assert.deepEqual(findHidden(PROGRAM), []);
});

Deno.test("SETTING_NAMES lists the configurable options of all commands", () => {
  assert.deepEqual(SETTING_NAMES, collectOptionNames(PROGRAM));
});

Deno.test("buildProgram() loads only the subcommand that the arguments select", async () => {
  const listLoaded = async (line: string) => {
    const [name, ...args] = line.split(" ");
    const [group] = (await buildProgram(name, args)).commands;
    return group.commands.filter((child) => child.description() !== "")
      .map((child) => child.name());
  };
  assert.deepEqual(await listLoaded("cluster top --json"), ["top"]);
  assert.deepEqual(await listLoaded("backup monday.backup"), ["take"]);
  assert.deepEqual(await listLoaded("backup status"), ["status"]);
  assert.deepEqual(await listLoaded("cluster pack"), ["pack"]);
  assert.deepEqual(await listLoaded("doctor --json"), []);
});

Deno.test("status and backup verify read the settings of a mode only in that mode", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/monday.backup`;
  assert.equal((await cluster.run(["backup", file])).code, 0);
  const env = { PROGLOG_HTTP_ADDR: "none", PROGLOG_LIVE: "true" };
  const status = await cluster.run(["status"], env);
  assert.deepEqual([status.code, status.err], [0, ""]);
  assert.match(status.out, /^healthy\ncluster /);
  const live = await cluster.run(["status", "--check"], {
    PROGLOG_HTTP_ADDR: "127.0.0.1:1",
    PROGLOG_LIVE: "true",
  });
  assert.match(live.err, /liveness check at http:\/\/127.0.0.1:1\//);
  assert.match(
    (await cluster.run(["status", "--wait"])).out,
    /^healthy: 1 of 1/,
  );
  assert.equal((await cluster.run(["status", "only", "--check"])).code, 2);

  Deno.writeTextFileSync(`${cluster.directory}/config.yaml`, "unknown: key");
  const verified = await cluster.run(["backup", "verify", file], {
    PROGLOG_TIMEOUT: "soon",
    PROGLOG_JSON: "true",
  });
  assert.deepEqual([verified.code, verified.err], [0, ""]);
  assert.equal(JSON.parse(verified.out).logs[0].name, "default");
  const deep = await cluster.run(["backup", "verify", file, "--deep"]);
  assert.equal(deep.code, 2);
  assert.match(deep.err, /--deep has no effect/);
  assert.equal((await cluster.run(["backup", "verify"])).code, 2);
});

Deno.test("doctor history uses the flags before and after its name", async () => {
  await using cluster = await TestCluster.start();
  const flags = ["--json", "--addr", cluster.address];
  for (const args of [["history", ...flags], [...flags, "history"]]) {
    const { out } = await cluster.run(["doctor", ...args], {
      PROGLOG_ADDR: "127.0.0.1:1",
    });
    assert.deepEqual(JSON.parse(out).events, []);
  }
  assert.equal(
    (await cluster.run(["doctor", "history", "--dir", "."])).code,
    2,
  );
  const { err } = await cluster.run(["doctor", "histroy"]);
  assert.match(err, /Did you mean `proglog doctor history`/);
});

/** The sentences that start with the name of the product. */
const PROSE = /^(invitation|is)\b/;

/** Returns the command lines that a source file quotes, without the word "proglog". */
function findQuotedCommands(text: string): string[] {
  return [
    ...text.matchAll(/(?:[`"|&=] ?|\$ |: |run )proglog ([a-z][^`"\n|$\\]*)/g),
    ...text.matchAll(/formatCommand\(\s*["`]([a-z][a-z -]*)/g),
  ].map(([, line]) => line.trim());
}

Deno.test("every command that the source quotes exists, and has the quoted options", () => {
  const files = ["cli", "core", "net", "certs"].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true })
      .map((name) => `${folder}/${name}`)
  ).filter((file) => /\.(ts|proto)$/.test(file) && !file.includes("/gen/"));
  const quotes = files.flatMap((file) =>
    findQuotedCommands(readFileSync(join(ROOT, file), "utf8"))
      .map((line) => ({ file, line }))
  );
  assert.ok(quotes.length > 500, `${quotes.length} commands`);
  const wrong = quotes.filter(({ line }) => {
    const words = line.split(" ");
    const commands = findCommands(words);
    const last = commands.at(-1);
    if (last === undefined) return !PROSE.test(line);
    if (last.name() === "show") return false;
    // A group passes the options to its default subcommand.
    const options = [last, ...last.commands].flatMap(({ options }) => options);
    return words.filter((word) => /^--[a-z-]+$/.test(word) && word !== "--help")
      .some((flag) =>
        !options.some(({ long, hidden }) => long === flag && !hidden)
      );
  });
  assert.deepEqual(wrong.map(({ file, line }) => `${file}: ${line}`), []);
});

Deno.test("buildProgram() lets every command that deletes something accept --yes", async () => {
  const program = await buildProgram();
  const findRejecting = (command) => {
    const deletes =
      /^(delete|remove|revoke|discard|abort)$/.test(command.name()) ||
      findOption(command, "delete") !== undefined;
    return [
      ...deletes && !findOption(command, "yes") ? [commandPath(command)] : [],
      ...command.commands.flatMap(findRejecting),
    ];
  };
  assert.deepEqual(findRejecting(program), []);
});

Deno.test("buildProgram() lets every subcommand accept --yes", async () => {
  const findRejecting = (command) =>
    command.commands.length > 0
      ? command.commands.flatMap(findRejecting)
      : findOption(command, "yes")
      ? []
      : [commandPath(command)];
  const { commands } = await buildProgram();
  const subcommands = commands.flatMap((command) => command.commands);
  assert.deepEqual(subcommands.flatMap(findRejecting), []);
});
