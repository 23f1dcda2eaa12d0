/**
 * Runs a temporary PostgreSQL server that listens on a Unix socket in its
 * own directory. PostgreSQL cannot run as root, so root starts it as the
 * `postgres` user.
 */
import assert from "node:assert/strict";
import { join } from "node:path";

const VERSIONS = "/usr/lib/postgresql";
const USER = "postgres";

/**
 * Returns the bin directory of the newest installed version, or undefined if
 * there is none.
 */
function findBinDirectory(): string | undefined {
  try {
    const versions = [...Deno.readDirSync(VERSIONS)].map(({ name }) => name);
    const newest = versions.sort((a, b) => Number(b) - Number(a))[0];
    return newest && join(VERSIONS, newest, "bin");
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** Returns the test requirement that PostgreSQL is installed. */
export function postgresql() {
  return {
    name: "PostgreSQL",
    isMet: findBinDirectory() !== undefined,
    remedy: "apt-get install postgresql",
  };
}

/** The options of a `PostgresServer`. */
export interface PostgresOptions {
  /** The loopback port for logical replication. By default, TCP is disabled. */
  readonly logicalReplicationPort?: number;
}

/**
 * A temporary PostgreSQL server. Disposing it stops the server and deletes its
 * data.
 */
export class PostgresServer {
  readonly #directory: string;
  readonly #port: number | undefined;

  private constructor(directory: string, options: PostgresOptions) {
    this.#port = options.logicalReplicationPort;
    this.#directory = directory;
  }

  /** Initializes a new database and starts the server. */
  static async start(options: PostgresOptions = {}): Promise<PostgresServer> {
    const directory = await Deno.makeTempDir({ prefix: "proglog_postgres_" });
    const server = new PostgresServer(directory, options);
    if (Deno.uid() === 0) await run("chown", [USER, directory]);
    const login = ["--auth=trust", `--username=${USER}`];
    await server.#runAsPostgres("initdb", [
      "--no-sync",
      ...login,
      "-D",
      server.#data,
    ]);
    await server.launch();
    return server;
  }

  /** The environment variables that point `psql` at this server. */
  get env(): Record<string, string> {
    return {
      PGHOST: this.#directory,
      PGUSER: USER,
      PGDATABASE: USER,
      ...(this.#port && { PGPORT: `${this.#port}` }),
    };
  }

  get #data(): string {
    return join(this.#directory, "data");
  }

  /** Starts the server and waits until it accepts connections. */
  async launch(): Promise<void> {
    const network = this.#port === undefined
      ? "-c listen_addresses="
      : `-h 127.0.0.1 -p ${this.#port} -c wal_level=logical`;
    const options = `${network} -k ${this.#directory}`;
    const log = join(this.#directory, "log");
    await this.#runAsPostgres("pg_ctl", [
      "start",
      "--wait",
      ...["-D", this.#data, "-o", options, "-l", log],
    ]);
  }

  /** Stops the server immediately, aborting open transactions. */
  async crash(): Promise<void> {
    await this.#runAsPostgres("pg_ctl", [
      "stop",
      "-m",
      "immediate",
      "-D",
      this.#data,
    ]);
  }

  /** Restarts the server to take a copy of its data for `restore()`. */
  async backUp(): Promise<void> {
    await this.crash();
    await run("cp", ["-a", this.#data, this.#backup]);
    await this.launch();
  }

  /**
   * Replaces the data with the copy from `backUp()` and restarts the server.
   */
  async restore(): Promise<void> {
    await this.crash();
    await run("rm", ["-rf", this.#data]);
    await run("mv", [this.#backup, this.#data]);
    await this.launch();
  }

  get #backup(): string {
    return join(this.#directory, "backup");
  }

  /** Runs SQL and returns the result, with columns separated by "|". */
  run(sql: string): Promise<string> {
    return run("psql", ["-qXAt", "-v", "ON_ERROR_STOP=1", "-c", sql], this.env);
  }

  /** Returns the number of rows in the `orders` table. */
  async rows(): Promise<number> {
    return Number(await this.run("SELECT count(*) FROM orders"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.crash();
    await Deno.remove(this.#directory, { recursive: true });
  }

  async #runAsPostgres(name: string, args: readonly string[]): Promise<void> {
    const command = [join(findBinDirectory() ?? "", name), ...args];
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
