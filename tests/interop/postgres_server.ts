/**
 * A PostgreSQL server with a directory of its own and no port: clients reach it by
 * a socket in there. It does not run as root, so it is another user where we are.
 */
import assert from "node:assert/strict";
import { join } from "node:path";

const VERSIONS = "/usr/lib/postgresql";
const USER = "postgres";

/** The programs of the newest version that Debian's packages brought. */
function programs(): string | undefined {
  try {
    const versions = [...Deno.readDirSync(VERSIONS)].map(({ name }) => name);
    const newest = versions.sort((a, b) => Number(b) - Number(a))[0];
    return newest && join(VERSIONS, newest, "bin");
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

export function postgresql() {
  return {
    name: "PostgreSQL",
    isMet: programs() !== undefined,
    remedy: "apt-get install postgresql",
  };
}

export class PostgresServer {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  static async start(): Promise<PostgresServer> {
    const directory = await Deno.makeTempDir({ prefix: "proglog_postgres_" });
    const server = new PostgresServer(directory);
    if (Deno.uid() === 0) await run("chown", [USER, directory]);
    const login = ["--auth=trust", `--username=${USER}`];
    await server.#do("initdb", ["--no-sync", ...login, "-D", server.#data]);
    await server.launch();
    return server;
  }

  /** How `psql` finds it. */
  get env(): Record<string, string> {
    return { PGHOST: this.#directory, PGUSER: USER, PGDATABASE: USER };
  }

  get #data(): string {
    return join(this.#directory, "data");
  }

  async launch(): Promise<void> {
    const options = `-c listen_addresses= -k ${this.#directory}`;
    const log = join(this.#directory, "log");
    await this.#do("pg_ctl", [
      "start",
      "--wait",
      ...["-D", this.#data, "-o", options, "-l", log],
    ]);
  }

  /** At once, with whatever is under way. */
  async crash(): Promise<void> {
    await this.#do("pg_ctl", ["stop", "-m", "immediate", "-D", this.#data]);
  }

  /** As of a backup of now; `restore` goes back to it. */
  async backUp(): Promise<void> {
    await this.crash();
    await run("cp", ["-a", this.#data, this.#backup]);
    await this.launch();
  }

  async restore(): Promise<void> {
    await this.crash();
    await run("rm", ["-rf", this.#data]);
    await run("mv", [this.#backup, this.#data]);
    await this.launch();
  }

  get #backup(): string {
    return join(this.#directory, "backup");
  }

  /** Answers with columns between "|". */
  run(sql: string): Promise<string> {
    return run("psql", ["-qXAt", "-v", "ON_ERROR_STOP=1", "-c", sql], this.env);
  }

  async rows(): Promise<number> {
    return Number(await this.run("SELECT count(*) FROM orders"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.crash();
    await Deno.remove(this.#directory, { recursive: true });
  }

  async #do(name: string, args: readonly string[]): Promise<void> {
    const command = [join(programs() ?? "", name), ...args];
    const asUser = ["-u", USER, "--"];
    await (Deno.uid() === 0
      ? run("runuser", [...asUser, ...command])
      : run(command[0] ?? "", command.slice(1)));
  }
}

async function run(
  command: string,
  args: string[],
  env: Record<string, string> = {},
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(command, {
    args,
    env,
    cwd: "/",
  }).output();
  const text = new TextDecoder();
  assert.ok(
    success,
    `${command}: ${text.decode(stderr)}${text.decode(stdout)}`,
  );
  return text.decode(stdout);
}
