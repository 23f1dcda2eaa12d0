/**
 * docs/logs.md as it stands, with a real server: the consumer is killed when
 * the rows are in and its cursor has not moved, the server in the middle of it all,
 * and the database, the log and the place of the one in the other are replaced.
 */
import assert from "node:assert/strict";
import { program, until, Workspace } from "../e2e/support/process.ts";
import { blocksOf } from "../support/code_blocks.ts";
import { testWith } from "../support/requirements.ts";
import { postgresql, PostgresServer } from "./postgres_server.ts";

async function fileInPage(name: string): Promise<string> {
  const block = (await blocksOf("docs/logs.md"))
    .find((block) => block.name === name);
  return block?.code ?? assert.fail(name);
}

/** A server with the tables of the page, an agent with the log, and the files. */
class Loading {
  readonly #workspace: Workspace;
  readonly #address: readonly string[];
  readonly server: PostgresServer;

  static async use(test: (loading: Loading) => Promise<void>): Promise<void> {
    await Workspace.use(async (workspace) => {
      const { address } = await workspace.agent();
      await using server = await PostgresServer.start();
      await server.run(await fileInPage("tables.sql"));
      const script = await fileInPage("load.sh");
      const proglog = `#!/bin/sh\nexec ${program().join(" ")} "$@"\n`;
      const files = {
        "place.sql": await fileInPage("place.sql"),
        "load.sql": await fileInPage("load.sql"),
        "load.sh": script.replace("--exec-batch 1000", "--exec-batch 300"),
        proglog,
      };
      for (const [name, text] of Object.entries(files)) {
        await Deno.writeTextFile(workspace.path(name), text, { mode: 0o755 });
      }
      const loading = new Loading(workspace, address, server);
      await loading.proglog(["logs", "create", "orders"]);
      await test(loading);
    });
  }

  private constructor(
    workspace: Workspace,
    address: readonly string[],
    server: PostgresServer,
  ) {
    this.#workspace = workspace;
    this.#address = address;
    this.server = server;
  }

  async proglog(args: string[], stdin = ""): Promise<void> {
    const all = [...args, ...this.#address];
    const { code, stderr } = await this.#workspace.run(all, { stdin });
    assert.equal(code, 0, stderr);
  }

  /** Orders with these amounts. */
  async produce(from: number, end: number): Promise<void> {
    const lines = Array.from(
      { length: end - from },
      (_, n) => JSON.stringify({ customer: `c${from + n}`, amount: from + n }),
    );
    await this.proglog(["produce", "--log", "orders"], lines.join("\n"));
  }

  /** Runs `load.sh`; `after` follows the command of each batch. */
  start(after = ""): Deno.ChildProcess {
    const [, address = ""] = this.#address;
    const file = this.#workspace.path("load.sh");
    const text = Deno.readTextFileSync(file);
    const changed = text.replace("> /dev/null", `> /dev/null ${after}`);
    return new Deno.Command("sh", {
      args: ["-c", changed],
      cwd: this.#workspace.directory,
      env: {
        ...this.server.env,
        CONFIG_DIR: this.#workspace.path("config"),
        PATH: `${this.#workspace.directory}:${Deno.env.get("PATH")}`,
        PROGLOG_ADDR: address,
      },
      stdout: "null",
      stderr: "piped",
    }).spawn();
  }

  /** Lets a supervisor run it until there are so many rows. */
  async untilRows(count: number): Promise<void> {
    let loader = this.start();
    await until(`there are ${count} rows`, async () => {
      const ended = await Promise.race([loader.status, undefined]);
      if (ended !== undefined) {
        assert.notEqual(ended.code, 0, "it ended, and nobody starts it again");
        await loader.stderr.cancel();
        loader = this.start();
      }
      return await this.server.rows() === count;
    }, 60_000);
    loader.kill("SIGTERM");
    await loader.output();
  }

  /** Of the newest log: "offset:amount", in order. */
  async rows(): Promise<string> {
    const rows = await this.server.run(
      `SELECT string_agg(log_offset || ':' || amount, ' ' ORDER BY log_offset)
       FROM orders WHERE log_made_ms = (SELECT max(log_made_ms) FROM orders)`,
    );
    return rows.trim();
  }
}

/** With amounts that begin at another number than the offsets. */
function rowsOf(count: number, amountFirst = 0): string {
  return Array.from({ length: count }, (_, n) => `${n}:${n + amountFirst}`)
    .join(" ");
}

testWith(
  postgresql(),
  "docs/logs.md: each record is a row once, whatever is killed",
  () =>
    Loading.use(async (loading) => {
      const { server } = loading;
      const count = 3_000;
      await loading.produce(0, count - 1);
      // The parent of the command is the consumer: it never learns that it is done.
      const killed = await loading.start("; kill -9 $PPID").output();
      assert.equal(killed.signal, "SIGKILL");
      const first = await server.rows();
      assert.ok(first > 0 && first < count, `${first} rows`);

      const cut = loading.start();
      await until("it goes on", async () => await server.rows() > first);
      await server.crash();
      await loading.produce(count - 1, count);
      const { code, stderr } = await cut.output();
      assert.equal(code, 1);
      assert.match(new TextDecoder().decode(stderr), /the cursor stays/);

      await server.launch();
      await loading.untilRows(count);
      assert.equal(await loading.rows(), rowsOf(count));
    }),
);

testWith(
  postgresql(),
  "docs/logs.md: no record is skipped when the database, the log or the place is another",
  () =>
    Loading.use(async (loading) => {
      const { server } = loading;
      await loading.produce(0, 10);
      await loading.untilRows(10);
      await server.backUp();
      const running = loading.start();
      await loading.produce(10, 20);
      await until("it runs", async () => await server.rows() === 20);
      // As when a standby takes over that lags.
      await server.restore();
      await loading.produce(20, 30);
      const { code, stderr } = await running.output();
      assert.equal(code, 1);
      assert.match(new TextDecoder().decode(stderr), /"next_offset".*not-null/);
      await loading.untilRows(30);
      assert.equal(await loading.rows(), rowsOf(30));

      await server.run("DELETE FROM places; DELETE FROM orders");
      await loading.untilRows(30);
      assert.equal(await loading.rows(), rowsOf(30));

      // Longer than the old one, so that its place would fit.
      await loading.proglog(["logs", "delete", "orders"]);
      await loading.proglog(["logs", "create", "orders"]);
      await loading.produce(100, 140);
      await loading.untilRows(70);
      assert.equal(await loading.rows(), rowsOf(40, 100));
    }),
);
