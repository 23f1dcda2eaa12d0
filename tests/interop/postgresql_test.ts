/**
 * Runs the loader of examples/postgresql verbatim against a real server.
 * Each record must become exactly one row when the consumer is killed before it
 * commits its cursor, when the server crashes, and when the database, the log
 * or the stored position is replaced.
 */
import assert from "node:assert/strict";
import { program, until, Workspace } from "../e2e/support/process.ts";
import { testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE } from "../support/scale.ts";
import { postgresql, PostgresServer } from "./postgres_server.ts";

function readExample(name: string): Promise<string> {
  return Deno.readTextFile(
    new URL(`../../examples/postgresql/${name}`, import.meta.url),
  );
}

/**
 * The test fixture: a database with the documented tables, an agent with the
 * log, and the documented scripts.
 */
class LoaderFixture {
  readonly #workspace: Workspace;
  readonly #address: readonly string[];
  readonly server: PostgresServer;

  static async use(
    test: (fixture: LoaderFixture) => Promise<void>,
  ): Promise<void> {
    await Workspace.use(async (workspace) => {
      const { address } = await workspace.agent();
      await using server = await PostgresServer.start();
      await server.run(await readExample("tables.sql"));
      const script = await readExample("load.sh");
      const proglog = `#!/bin/sh\nexec ${program().join(" ")} "$@"\n`;
      const files = {
        "position.sql": await readExample("position.sql"),
        "load.sql": await readExample("load.sql"),
        "load.sh": script.replace("--exec-batch 1000", "--exec-batch 300"),
        proglog,
      };
      for (const [name, text] of Object.entries(files)) {
        await Deno.writeTextFile(workspace.path(name), text, { mode: 0o755 });
      }
      const fixture = new LoaderFixture(workspace, address, server);
      await fixture.proglog(["topics", "create", "orders"]);
      await test(fixture);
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

  /**
   * Produces one order for each amount from `from` up to, but excluding, `end`.
   */
  async produce(from: number, end: number): Promise<void> {
    const lines = Array.from(
      { length: end - from },
      (_, n) => JSON.stringify({ customer: `c${from + n}`, amount: from + n }),
    );
    await this.proglog(["produce", "--log", "orders"], lines.join("\n"));
  }

  /**
   * Starts `load.sh`. The shell text `after` is appended to the command for
   * each batch.
   */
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

  /**
   * Runs the loader, restarting it on failure as a supervisor would, until the
   * table has `count` rows.
   */
  async untilRows(count: number): Promise<void> {
    let loader = this.start();
    await until(`there are ${count} rows`, async () => {
      const ended = await Promise.race([loader.status, undefined]);
      if (ended !== undefined) {
        assert.notEqual(
          ended.code,
          0,
          "the loader exited with 0, so it would not be restarted",
        );
        await loader.stderr.cancel();
        loader = this.start();
      }
      return await this.server.rows() === count;
    }, 60_000);
    loader.kill("SIGTERM");
    await loader.output();
  }

  /**
   * Returns the rows loaded from the newest log as "offset:amount", in order.
   */
  async rows(): Promise<string> {
    const rows = await this.server.run(
      `SELECT string_agg(log_offset || ':' || amount, ' ' ORDER BY log_offset)
       FROM orders WHERE log_created_ms = (SELECT max(log_created_ms) FROM orders)`,
    );
    return rows.trim();
  }
}

/**
 * Returns the expected rows for `count` records whose amounts start at
 * `amountFirst`.
 */
function expectedRows(count: number, amountFirst = 0): string {
  return Array.from({ length: count }, (_, n) => `${n}:${n + amountFirst}`)
    .join(" ");
}

testWith(
  postgresql(),
  "examples/postgresql: the loader inserts each record once despite a killed consumer and server",
  () =>
    LoaderFixture.use(async (fixture) => {
      const { server } = fixture;
      const count = 3_000;
      await fixture.produce(0, count - 1);
      // Kill the consumer, which is the command's parent, before it can commit
      // its cursor.
      const killed = await fixture.start("; kill -9 $PPID").output();
      assert.equal(killed.signal, "SIGKILL");
      const first = await server.rows();
      assert.ok(first > 0 && first < count, `${first} rows`);

      const interrupted = fixture.start();
      await until(
        "the loader has resumed",
        async () => await server.rows() > first,
      );
      await server.crash();
      await fixture.produce(count - 1, count);
      const { code, stderr } = await interrupted.output();
      assert.equal(code, 1);
      assert.match(new TextDecoder().decode(stderr), /the cursor stays/);

      await server.launch();
      await fixture.untilRows(count);
      assert.equal(await fixture.rows(), expectedRows(count));
    }),
);

// The small size runs only the crashes above.
if (IS_FULL_SIZE) {
  testWith(
    postgresql(),
    "examples/postgresql: the loader skips no record when the database, the log or the stored position is replaced",
    () =>
      LoaderFixture.use(async (fixture) => {
        const { server } = fixture;
        await fixture.produce(0, 10);
        await fixture.untilRows(10);
        await server.backUp();
        const running = fixture.start();
        await fixture.produce(10, 20);
        await until(
          "20 rows are loaded",
          async () => await server.rows() === 20,
        );
        // Simulate a failover to a lagging standby.
        await server.restore();
        await fixture.produce(20, 30);
        const { code, stderr } = await running.output();
        assert.equal(code, 1);
        assert.match(
          new TextDecoder().decode(stderr),
          /"next_offset".*not-null/,
        );
        await fixture.untilRows(30);
        assert.equal(await fixture.rows(), expectedRows(30));

        await server.run("DELETE FROM positions; DELETE FROM orders");
        await fixture.untilRows(30);
        assert.equal(await fixture.rows(), expectedRows(30));

        // The new log is longer than the old one, so the old position would still
        // be valid.
        await fixture.proglog(["topics", "delete", "orders", "--yes"]);
        await fixture.proglog(["topics", "create", "orders"]);
        await fixture.produce(100, 140);
        await fixture.untilRows(70);
        assert.equal(await fixture.rows(), expectedRows(40, 100));
      }),
  );
}
