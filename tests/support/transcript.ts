/**
 * Runs the `console` blocks of a page in a shell, against real agents, and
 * compares the output with the page. A typical test is one call:
 *
 *     Deno.test("docs/concepts.md: the commands print what the page shows", () =>
 *       runPage("docs/concepts.md", { before: START_AGENT }));
 *
 * To act between blocks, use `Transcript.use` with `run`, `type` and `start`.
 * Either way, the test fails if a `console` block of the page was not run.
 *
 * In a block:
 *
 * - `$ ` starts a command, which continues after a final `\`, `|` or `&&`, and
 *   through a here-document. The next lines are its stdout and stderr.
 * - A line `...` stands for any lines, and `...` within a line for any text.
 *   Hexadecimal IDs, times, durations, sizes and ports may differ. The home
 *   directory is shown as /home/you, and the host name as myhost.
 * - Variables, the working directory and the umask last until the page ends.
 * - A command that ends with `&` keeps running, and so do `proglog agent`,
 *   `proglog dev` and the commands in `background`. Its output only has to start
 *   with the lines shown. The next command waits for those lines, and for an
 *   agent to serve. `kill %1` stops the first such command and waits for it.
 * - A last line `^C` interrupts the command once it has printed the lines above.
 *
 * A block whose name has an extension, as in "js worker.mjs", is saved under
 * that name in the home directory, where the commands start. `node FILE` runs
 * it on Deno, with `@proglog/client` from this source tree.
 *
 * The ports 8400 to 8412 and 9092 in commands and files are replaced by ports
 * that belong to this test, and so are the default ports of the commands.
 *
 * A mismatch does not stop the run. The test fails at the end, and prints each
 * block that differs with its real output. With UPDATE_TRANSCRIPTS=1 it also
 * writes that output into the page.
 */
import assert from "node:assert/strict";
import { hostname } from "node:os";
import { dirname, join, resolve } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import { program, until } from "../e2e/support/process.ts";
import { type CodeBlock, readCodeBlocks } from "./code_blocks.ts";
import { Terminal } from "./terminal.ts";
import { FIRST_PORT } from "./thread_id.ts";
import {
  formatSteps,
  matchesOutput,
  parseSteps,
  type Step,
} from "./transcript_text.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** The set-up commands of a page that assumes a running agent. */
export const START_AGENT = ["proglog certs init", "proglog agent &"];

/** How to run a page. Each RegExp is matched against the page's commands. */
export interface TranscriptOptions {
  /** Commands that the page assumes have been run. Their output is ignored. */
  readonly before?: readonly string[];
  /** Files that the page assumes, by path in the home directory. Executable. */
  readonly files?: Readonly<Record<string, string>>;
  /** Texts to replace in commands and in saved blocks, such as paths. */
  readonly replacements?: Readonly<Record<string, string>>;
  /** Additional environment variables. An undefined value removes a default. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** The names of the `console` blocks that other tests run. */
  readonly coveredElsewhere?: readonly string[];
  /** The commands that must exit with an error. All others must succeed. */
  readonly fails?: RegExp;
  /** The commands that keep running in another terminal. */
  readonly background?: RegExp;
  /**
   * The read-only commands that show a state which the cluster reaches a moment
   * later. They are polled until their output matches.
   */
  readonly eventually?: RegExp;
  /** Further kinds of output that differ between runs, such as tokens. */
  readonly varying?: readonly RegExp[];
  /** A network namespace to run in. The documented ports are then kept. */
  readonly namespace?: string;
  /**
   * The PATH, for a page that installs or builds proglog itself. No `proglog`
   * or `node` is then provided, and saved blocks keep their imports.
   */
  readonly path?: string;
}

/** Runs all `console` blocks of a page, in order. */
export function runPage(
  page: string,
  options: TranscriptOptions = {},
): Promise<void> {
  return Transcript.use(page, options, (transcript) => transcript.runRest());
}

const STARTS_SERVER =
  /^(\w+=\S* )*(npx )?proglog (agent|dev)\b(?![^]*(--help|--check))/;
const SERVER_IS_READY = /serving|Three agents are running/;
const ENDS_WITH_AMPERSAND = /\s&(\s+#.*)?$/;
const KILLS_JOBS = /^kill((?: %\d+)+)(\s+#.*)?$/;
/** The exit codes of a shell whose command was interrupted. */
const INTERRUPTED_CODES = [0, 130];

/** A reader's shell with its own home directory, which follows one page. */
export class Transcript {
  /** The home directory, which is also the first working directory. */
  readonly home: string;
  readonly #directory: string;
  readonly #page: string;
  readonly #options: TranscriptOptions;
  readonly #blocks: readonly CodeBlock[];
  readonly #remaining: Set<CodeBlock>;
  /** The real text of each block that differs from the page. */
  readonly #mismatches = new Map<CodeBlock, string>();
  /** The commands that were left running. `%1` is the first. */
  readonly #jobs: Terminal[] = [];

  /**
   * Runs `test` with a shell for `page`, a path relative to the repository
   * root. It then stops the background commands, and reports the mismatches.
   */
  static async use(
    page: string,
    options: TranscriptOptions,
    test: (transcript: Transcript) => Promise<void>,
  ): Promise<void> {
    const blocks = await readCodeBlocks(page);
    const directory = await Deno.makeTempDir({ prefix: "proglog-page-" });
    const transcript = new Transcript({ page, blocks, directory }, options);
    try {
      transcript.#createFiles();
      for (const command of options.before ?? []) {
        await transcript.type(command);
      }
      await test(transcript);
    } catch (error) {
      const report = transcript.#reportMismatches();
      if (report !== "") console.error(report);
      throw error;
    } finally {
      await transcript.stopJobs();
      await Deno.remove(directory, { recursive: true });
    }
    const report = transcript.#reportMismatches();
    if (report !== "") throw new Error(report);
    const notRun = [...transcript.#remaining].map(({ line }) => line);
    assert.deepEqual(
      notRun,
      [],
      `${page}: no test ran the blocks at ${notRun}`,
    );
  }

  private constructor(
    { page, blocks, directory }: {
      readonly page: string;
      readonly blocks: readonly CodeBlock[];
      readonly directory: string;
    },
    options: TranscriptOptions,
  ) {
    this.#directory = Deno.realPathSync(directory);
    this.home = join(this.#directory, "home");
    this.#page = page;
    this.#options = options;
    this.#blocks = blocks;
    this.#remaining = new Set(
      blocks.filter(({ language }) => language === "console"),
    );
    for (const name of options.coveredElsewhere ?? []) {
      this.#remaining.delete(this.block(name));
    }
  }

  /** Returns the block with this name, in any language. */
  block(name: string): CodeBlock {
    return this.#blocks.find((block) => block.name === name) ??
      assert.fail(`${this.#page} has no block "${name}"`);
  }

  /** Runs the named `console` blocks, and compares their output. */
  async run(...names: string[]): Promise<void> {
    for (const name of names) await this.#runBlock(this.block(name));
  }

  /** Runs the `console` blocks that have not run yet and precede a block. */
  async runUntil(name: string): Promise<void> {
    const { line } = this.block(name);
    for (const block of this.#remaining) {
      if (block.line < line) await this.#runBlock(block);
    }
  }

  /** Runs the `console` blocks that have not run yet. */
  async runRest(): Promise<void> {
    for (const block of this.#remaining) await this.#runBlock(block);
  }

  /** Runs a command that the page does not show, and returns its output. */
  async type(command: string): Promise<string> {
    const step = { command, output: ["..."], isInterrupted: false };
    return (await this.#runStep(step)).output;
  }

  /** Starts a command in the background, and returns without waiting. */
  start(command: string): Terminal {
    const terminal = this.#open(command.replace(ENDS_WITH_AMPERSAND, ""));
    this.#jobs.push(terminal);
    return terminal;
  }

  /** The commands that were started in the background, in order. */
  get jobs(): readonly Terminal[] {
    return this.#jobs;
  }

  /** Interrupts all background commands, the newest first. */
  async stopJobs(): Promise<void> {
    for (const job of this.#jobs.splice(0).reverse()) await job.interrupt();
  }

  /** Saves an executable file in the home directory, with the replacements. */
  write(name: string, text: string): void {
    const path = join(this.home, name);
    Deno.mkdirSync(dirname(path), { recursive: true });
    const code = this.#options.path === undefined ? resolveImports(text) : text;
    Deno.writeTextFileSync(path, this.#localize(code), { mode: 0o755 });
  }

  #createFiles(): void {
    const bin = join(this.#directory, "bin");
    for (const path of [this.home, bin]) Deno.mkdirSync(path);
    Deno.writeTextFileSync(join(this.#directory, "state"), "");
    const deno = `${Deno.execPath()} run -A --quiet --no-check`;
    const programs = {
      proglog: program().join(" "),
      node: `${deno} --config ${join(ROOT, "deno.json")}`,
      npx: "",
    };
    for (const [name, command] of Object.entries(programs)) {
      const script = `#!/bin/sh\nexec ${command} "$@"\n`;
      Deno.writeTextFileSync(join(bin, name), script, { mode: 0o755 });
    }
    for (const { language, name, code } of this.#blocks) {
      if (language !== "console" && /\.\w+$/.test(name)) this.write(name, code);
    }
    for (const [name, text] of Object.entries(this.#options.files ?? {})) {
      this.write(name, text);
    }
  }

  async #runBlock(block: CodeBlock): Promise<void> {
    assert.equal(block.language, "console", `${this.#page}:${block.line}`);
    this.#remaining.delete(block);
    const steps = parseSteps(block.code);
    for (const [index, step] of steps.entries()) {
      const { output, matches } = await this.#runStep(step);
      if (matches) continue;
      const lines = output === "" ? [] : output.trimEnd().split("\n");
      steps[index] = { ...step, output: lines.map((line) => line.trimEnd()) };
      this.#mismatches.set(block, formatSteps(steps));
    }
  }

  /** Runs a step. Throws if its exit code is wrong, but not if its output is. */
  async #runStep(step: Step): Promise<StepResult> {
    const { command } = step;
    const { background, eventually } = this.#options;
    const jobNumbers = KILLS_JOBS.exec(command)?.[1]?.match(/\d+/g);
    if (jobNumbers) {
      for (const number of jobNumbers) {
        const job = this.#jobs[Number(number) - 1];
        await (job ?? assert.fail(`No job %${number}`)).interrupt();
      }
      return this.#compare(step, "");
    }
    if (
      step.isInterrupted || ENDS_WITH_AMPERSAND.test(command) ||
      STARTS_SERVER.test(command) && !this.#options.fails?.test(command) ||
      background?.test(command)
    ) return await this.#runUntilOutput(step);
    let result = await this.#runToEnd(step);
    if (eventually?.test(command) && !(result.matches && !result.failure)) {
      await waitOrGiveUp(async () => {
        result = await this.#runToEnd(step);
        return result.matches && !result.failure;
      });
    }
    if (result.failure) throw new Error(result.failure);
    return result;
  }

  async #runToEnd(step: Step): Promise<StepResult> {
    const state = join(this.#directory, "state");
    const save = `{ export -p; umask -p; printf 'cd %q\\n' "$PWD"; } >${state}`;
    const terminal = this.#open(`${step.command}\n${save}`);
    const code = await terminal.ended().catch(async (cause) => {
      await terminal.interrupt();
      throw new Error(this.#describe(step, terminal, "hangs"), { cause });
    });
    const mustFail = this.#options.fails?.test(step.command) ?? false;
    const result = this.#compare(step, terminal.text);
    if (mustFail === (code !== 0)) return result;
    const failure = this.#describe(step, terminal, `exited with ${code}`);
    return { ...result, failure };
  }

  /** Runs a command that does not exit, until it has printed its output. */
  async #runUntilOutput(step: Step): Promise<StepResult> {
    const terminal = this.start(step.command);
    const compare = () =>
      this.#compare(step, terminal.text, { isPrefix: true });
    // A redirected agent prints nothing here. The next command waits for it.
    if (STARTS_SERVER.test(step.command) && !step.command.includes(">")) {
      await terminal.waitForOutput(SERVER_IS_READY);
    }
    await waitOrGiveUp(() =>
      compare().matches || terminal.hasEnded ||
      this.#hasDiverged(step, terminal)
    );
    if (terminal.hasEnded) {
      const code = await terminal.ended();
      if (code !== 0 || step.isInterrupted) {
        throw new Error(this.#describe(step, terminal, `exited with ${code}`));
      }
    }
    if (step.isInterrupted) {
      this.#jobs.pop();
      const code = await terminal.interrupt();
      if (!INTERRUPTED_CODES.includes(code)) {
        throw new Error(this.#describe(step, terminal, `exited with ${code}`));
      }
    }
    return compare();
  }

  /** Reports whether a running command has already printed a wrong line. */
  #hasDiverged(step: Step, { text }: Terminal): boolean {
    const gap = step.output.indexOf("...");
    const output = gap === -1 ? step.output : step.output.slice(0, gap);
    return countLines(text) >= countLines(`${output.join("\n")}\n`) &&
      !this.#compare({ ...step, output }, text, { isPrefix: true }).matches;
  }

  #compare(step: Step, text: string, { isPrefix = false } = {}): StepResult {
    const output = text.replaceAll(this.home, "/home/you").replace(
      new RegExp(`(?<![\\w-])${RegExp.escape(hostname())}(?![\\w-])`, "g"),
      (name) => name === "localhost" ? name : "myhost",
    );
    const { varying } = this.#options;
    const matches = matchesOutput(step.output, output, { isPrefix, varying });
    return { output, matches };
  }

  #describe({ command }: Step, { text }: Terminal, problem: string): string {
    return `${this.#page}: a command ${problem}:\n$ ${command}\n${text}`;
  }

  /** Returns a description of the mismatches, and updates the page if asked. */
  #reportMismatches(): string {
    const mismatches = [...this.#mismatches];
    if (Deno.env.get("UPDATE_TRANSCRIPTS") === "1" && mismatches.length > 0) {
      const path = resolve(ROOT, this.#page);
      let text = Deno.readTextFileSync(path);
      for (const [{ code }, real] of mismatches) {
        text = text.replace(`\n${code}\`\`\``, () => `\n${real}\`\`\``);
      }
      Deno.writeTextFileSync(path, text);
    }
    return mismatches.map(([{ line }, real]) =>
      `${this.#page}:${line}: the real output differs:\n\n${real}`
    ).join("\n");
  }

  /** Starts a shell that has the state which the previous commands left. */
  #open(command: string): Terminal {
    const { namespace, path } = this.#options;
    const variables = {
      PATH: path ?? `${join(this.#directory, "bin")}:${Deno.env.get("PATH")}`,
      HOME: this.home,
      // A private directory hides the agents of other tests.
      PROGLOG_RUNTIME_DIR: join(this.#directory, "run"),
      NO_COLOR: "1",
      ...findCaches(),
      ...namespace === undefined ? PORT_VARIABLES : {},
      ...this.#options.env,
    };
    const assignments = Object.entries(variables).flatMap(([name, value]) =>
      value === undefined ? [] : [`${name}=${value}`]
    );
    const state = Deno.readTextFileSync(join(this.#directory, "state"));
    // The option -a exports each variable, so that `export -p` saves it.
    const script = `exec 2>&1\nset -a\n${state}${this.#localize(command)}`;
    return Terminal.open([
      ...namespace === undefined ? [] : ["ip", "netns", "exec", namespace],
      ...["env", "-i", ...assignments],
      ...["/bin/bash", "--norc", "-euo", "pipefail", "-c", script],
    ], { cwd: this.home });
  }

  /** Applies the replacements, and substitutes this test's ports. */
  #localize(text: string): string {
    const { replacements = {}, namespace } = this.#options;
    const replaced = Object.entries(replacements).reduce(
      (text, [documented, actual]) => text.replaceAll(documented, () => actual),
      text,
    );
    if (namespace !== undefined) return replaced;
    return replaced.replace(
      /\b(840\d|841[0-2]|9092)\b/g,
      (port) => `${toTestPort(Number(port))}`,
    );
  }
}

/** The outcome of a step. */
interface StepResult {
  /** The real output, with the page's home directory and host name. */
  readonly output: string;
  readonly matches: boolean;
  /** A description of the unexpected exit code, if there was one. */
  readonly failure?: string;
}

/** The variables that replace the default ports. */
const PORT_VARIABLES = {
  PROGLOG_ADDR: `127.0.0.1:${toTestPort(8400)}`,
  PROGLOG_RPC_PORT: `${toTestPort(8400)}`,
  PROGLOG_BASE_PORT: `${toTestPort(8400)}`,
  PROGLOG_BIND_ADDR: `127.0.0.1:${toTestPort(8401)}`,
  PROGLOG_HTTP_ADDR: `127.0.0.1:${toTestPort(8402)}`,
};

/**
 * Returns the port that replaces a documented one. A test has ten ports, so
 * 8410 to 8412 share theirs with 8403 to 8405, and 9092 with 8409.
 */
export function toTestPort(port: number): number {
  if (port === 9092) return FIRST_PORT + 9;
  return FIRST_PORT + (port < 8410 ? port - 8400 : port - 8410 + 3);
}

/** Returns the cache directories of the real user, since the test changes HOME. */
function findCaches(): Record<string, string> {
  const cache = Deno.env.get("XDG_CACHE_HOME") ??
    join(Deno.env.get("HOME") ?? "", ".cache");
  return {
    // The executable is already unpacked there.
    XDG_CACHE_HOME: cache,
    DENO_DIR: Deno.env.get("DENO_DIR") ?? join(cache, "deno"),
  };
}

/** Makes the imports of the client's package refer to this source tree. */
function resolveImports(code: string): string {
  return Object.entries(configuration.exports).reduce(
    (code, [name, file]) =>
      code.replaceAll(
        `from "${join(configuration.name, name)}"`,
        `from "${join(ROOT, file)}"`,
      ),
    code,
  );
}

/** Returns the number of complete lines that are not blank. */
function countLines(text: string): number {
  return text.match(/\S.*\n/g)?.length ?? 0;
}

/**
 * Polls a condition until it is true or the wait counts as hung. The caller
 * then reports the last output, which says more than a timeout does.
 */
async function waitOrGiveUp(
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  await until(
    "the output matches",
    async () => await condition() || performance.now() > deadlineMs,
    Infinity,
  );
}
