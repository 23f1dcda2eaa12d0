/**
 * The agents of `proglog dev` while they run: keys kill and restart them, and a line
 * names each new leader.
 */
import { majority } from "../../../core/raft/quorum.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { type ChildProcess, startProcess } from "../../../net/os/process.ts";
import { isTerminal } from "../../../net/os/terminal.ts";
import { listenToKeys } from "../../terminal/keys.ts";
import { printError, printRemark } from "../../terminal/output.ts";
import { pause } from "../../terminal/lines.ts";

export interface AgentCommand {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Whether what it logs is for the user. */
  readonly isShown: boolean;
}

/** Lines that are kept of each agent. */
const LINES_MAX = 20;
const LOOK_MS = 100;

export class DevNode {
  readonly number: number;
  readonly #commandOf: () => AgentCommand;
  #process: ChildProcess;
  #lines: string[] = [];
  #state: "runs" | "killed" | "ended" = "runs";

  constructor(number: number, commandOf: () => AgentCommand) {
    this.number = number;
    this.#commandOf = commandOf;
    this.#process = this.#start();
  }

  get name(): string {
    return `node-${this.number}`;
  }

  get ended(): Promise<void> {
    return this.#process.ended;
  }

  get isRunning(): boolean {
    return this.#state === "runs";
  }

  #start(): ChildProcess {
    const { command, env, isShown } = this.#commandOf();
    this.#state = "runs";
    const process = startProcess(command, {
      env,
      onLine: (line) => {
        if (isShown) printError(`${this.name} | ${line}`);
        else this.#lines = [...this.#lines, line].slice(-LINES_MAX);
      },
    });
    process.ended.then(() => {
      if (this.#state === "runs") this.#state = "ended";
    });
    return process;
  }

  /** What it logged last, where that was not seen yet. */
  tellLog(): void {
    for (const line of this.#lines) printError(`${this.name} | ${line}`);
    this.#lines = [];
  }

  /** By kill -9, as a machine that loses its power; or as it was. */
  toggle(): void {
    if (this.#state === "runs") {
      this.#state = "killed";
      this.#process.end("SIGKILL");
      printRemark(
        `${this.name} was killed; press ${this.number} to restart it`,
      );
    } else {
      this.#process = this.#start();
      printRemark(`${this.name} is restarting`);
    }
  }

  /** Tells where it ends by itself, until `isOver`. */
  async watch(isOver: () => boolean): Promise<void> {
    await this.ended;
    if (isOver() || this.#state !== "ended") return;
    this.tellLog();
    const again = isTerminal("stdin")
      ? `Press ${this.number} to restart it`
      : "To restart all nodes, press Ctrl-C and run `proglog dev` again";
    printRemark(
      `${this.name} exited; the cluster works as long as two nodes run. ${again}`,
    );
  }

  async stop(): Promise<void> {
    this.#state = "killed";
    this.#process.end();
    await this.ended;
  }
}

/** Until it is interrupted, or all have ended and nobody can start them again. */
export async function playWith(
  nodes: readonly DevNode[],
  { client, interrupted }: {
    readonly client: ProglogClient;
    readonly interrupted: Promise<unknown>;
  },
): Promise<void> {
  const quit = Promise.withResolvers<void>();
  let isOver = false;
  const watch = (node: DevNode) => node.watch(() => isOver);
  const leaders = new Leaders(client, nodes);
  const toggle = (node: DevNode | undefined) => {
    if (node === undefined) return;
    node.toggle();
    leaders.expectChange();
    const running = nodes.filter(({ isRunning }) => isRunning).length;
    if (running < majority(nodes.length)) {
      printRemark(
        `${running} of ${nodes.length} nodes running: writes block until another one starts`,
      );
    }
    watch(node);
  };
  const stopKeys = listenToKeys((key) => {
    if (key === "q") quit.resolve();
    else if (key === "l") toggle(leaders.leader);
    else toggle(nodes.find(({ number }) => `${number}` === key));
  });
  const allEnded = Promise.all(nodes.map(watch));
  const ends = isTerminal("stdin") ? [] : [allEnded];
  try {
    await Promise.race([
      interrupted,
      quit.promise,
      leaders.tell(() => isOver),
      ...ends,
    ]);
  } finally {
    isOver = true;
    stopKeys();
  }
}

/** Prints each change of the leader, as the nodes report it. */
export class Leaders {
  readonly #client: Pick<ProglogClient, "status">;
  readonly #nodes: readonly DevNode[];
  leader: DevNode | undefined;
  /** The last time at which `leader` was known to lead. */
  #ledMs = 0;
  readonly #nowMs: () => number;

  constructor(
    client: Pick<ProglogClient, "status">,
    nodes: readonly DevNode[],
    nowMs: () => number = () => performance.now(),
  ) {
    this.#client = client;
    this.#nodes = nodes;
    this.#nowMs = nowMs;
  }

  /** Restarts the election timer, because a key has killed or started a node. */
  expectChange(): void {
    this.#ledMs = this.#nowMs();
  }

  async tell(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const change = await this.poll();
      if (change !== undefined) printRemark(change);
      await pause(LOOK_MS);
    }
  }

  /** Returns a message if another node leads than at the previous call. */
  async poll(): Promise<string | undefined> {
    const name = await this.#ask();
    const leader = this.#nodes.find((node) => node.name === name);
    // The others report a killed leader until they notice its loss.
    if (!leader?.isRunning) return undefined;
    const previous = this.leader;
    const seconds = (this.#nowMs() - this.#ledMs) / 1000;
    this.leader = leader;
    this.#ledMs = this.#nowMs();
    if (leader === previous) return undefined;
    const after = previous ? `, after ${seconds.toFixed(1)} s` : "";
    return `${leader.name} leads${after}`;
  }

  async #ask(): Promise<string | undefined> {
    try {
      const { logs: [log] } = await this.#client.status();
      return log?.raft?.leaderName;
    } catch (_) {
      // Nobody answers: that is what one tries here.
      return undefined;
    }
  }
}
