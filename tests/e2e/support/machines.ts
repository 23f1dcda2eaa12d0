/**
 * Simulates separate machines on which a test runs the commands of the manual.
 * log1 has the address 10.0.0.1, log2 has 10.0.0.2, and so on. Each machine has
 * its own host name, hosts file, home directory, /etc and /var (see lab.sh).
 * Tests must require `overlayMounts()`.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { installProgram } from "./install_program.ts";

const HERE = import.meta.dirname ?? ".";
const LAB = join(HERE, "lab.sh");
const DEPLOY = join(HERE, "../../../deploy");
const NAMESPACES = ["--mount", "--net", "--pid", "--fork", "--mount-proc"];
const text = new TextDecoder();

/** A set of simulated machines on one private network. */
export class Machines {
  readonly #lab: Deno.ChildProcess;
  readonly #started: StartedCommand[] = [];

  /** Creates the machines, runs `test`, and removes them again. */
  static async use(
    names: readonly string[],
    test: (machines: Machines) => Promise<void>,
  ): Promise<void> {
    const dist = await Deno.makeTempDir({ prefix: "proglog-machines-" });
    await Deno.chmod(dist, 0o755);
    await installProgram(dist);
    const lab = spawnLab([dist, DEPLOY, ...names]);
    const machines = new Machines(lab);
    const reader = lab.stdout.getReader();
    try {
      const { value } = await reader.read();
      assert.equal(text.decode(value), "ready\n");
      await test(machines);
    } catch (error) {
      await machines.#printLogs(names);
      throw error;
    } finally {
      await lab.stdin.close();
      await lab.status;
      await reader.cancel();
      for (const { ended } of machines.#started) await ended;
      await Deno.remove(dist, { recursive: true });
    }
  }

  private constructor(lab: Deno.ChildProcess) {
    this.#lab = lab;
  }

  /**
   * Runs shell commands as root on a machine, asserts that they succeed, and
   * returns their stdout.
   */
  async run(name: string, commands: string): Promise<string> {
    const { success, stdout, stderr } = await this.#labCommand(
      "on",
      name,
      commands,
    )
      .output();
    const output = text.decode(stdout);
    const message = `${name}$ ${commands}\n${output}\n${text.decode(stderr)}`;
    assert.ok(success, message);
    return output;
  }

  /**
   * Starts a long-running command on a machine. Its stderr goes to
   * /var/log/proglog.
   */
  start(name: string, command: string): void {
    const logged = `exec ${command.trim()} 2>> /var/log/proglog`;
    const child = this.#labCommand("on", name, logged).spawn();
    this.#started.push({ name, ended: child.output() });
  }

  /**
   * Sends SIGINT to all processes of a machine, and returns the exit codes of
   * the commands that `start()` launched there.
   */
  async interrupt(name: string): Promise<number[]> {
    await this.#labCommand("end", name, "INT").output();
    const ended = this.#started.filter((started) => started.name === name)
      .map((started) => started.ended);
    return (await Promise.all(ended)).map(({ code }) => code);
  }

  /** Kills all processes of a machine. */
  async destroy(name: string): Promise<void> {
    await this.#labCommand("end", name, "KILL").output();
  }

  /**
   * Returns a command that runs a subcommand of lab.sh inside the lab's
   * namespaces.
   */
  #labCommand(...args: readonly string[]): Deno.Command {
    const { pid } = this.#lab;
    const inside = `--pid=/proc/${pid}/ns/pid_for_children`;
    const enter = ["--target", `${pid}`, "--mount", "--net", inside];
    return new Deno.Command("nsenter", {
      args: [...enter, "--root", "/run/lab/lab.sh", ...args],
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    });
  }

  async #printLogs(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const { stdout } = await this.#labCommand(
        "on",
        name,
        "tail -n 40 /var/log/proglog",
      )
        .output();
      console.error(`--- ${name}\n${text.decode(stdout)}`);
    }
  }
}

interface StartedCommand {
  readonly name: string;
  readonly ended: Promise<Deno.CommandOutput>;
}

function spawnLab(args: readonly string[]): Deno.ChildProcess {
  return new Deno.Command("unshare", {
    args: [...NAMESPACES, LAB, "boot", ...args],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
}
