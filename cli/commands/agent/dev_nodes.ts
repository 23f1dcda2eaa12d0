/**
 * Supervises the agent processes of `proglog dev`. Key presses kill and restart
 * them, and each leader change is reported.
 */
import { majority } from "../../../core/raft/quorum.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { type ChildProcess, startProcess } from "../../../net/os/process.ts";
import { isTerminal } from "../../../net/os/terminal.ts";
import { listenToKeys } from "../../terminal/keys.ts";
import { printError, printNotice } from "../../terminal/output.ts";
import { pause } from "../../terminal/lines.ts";

/** Describes how to start an agent process. */
export interface AgentProcessSpec {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Whether to print the agent's log as it is written. */
  readonly showsLog: boolean;
}

/** Maximum number of log lines buffered per agent. */
const LOG_LINES_MAX = 20;
const POLL_INTERVAL_MS = 100;

/** An agent process that can be killed and restarted. */
export class DevNode {
  /**
   * The number of the node, counted from 1. Pressing this digit kills or
   * restarts the node.
   */
  readonly number: number;
  readonly #buildSpec: () => AgentProcessSpec;
  #process: ChildProcess;
  #logLines: string[] = [];
  #state: "running" | "killed" | "exited" = "running";

  constructor(number: number, buildSpec: () => AgentProcessSpec) {
    this.number = number;
    this.#buildSpec = buildSpec;
    this.#process = this.#start();
  }

  get name(): string {
    return `node-${this.number}`;
  }

  /** Resolves when the current process exits. */
  get exited(): Promise<void> {
    return this.#process.exited;
  }

  get isRunning(): boolean {
    return this.#state === "running";
  }

  #start(): ChildProcess {
    const { command, env, showsLog } = this.#buildSpec();
    this.#state = "running";
    const process = startProcess(command, {
      env,
      onLine: (line) => {
        if (showsLog) printError(`${this.name} | ${line}`);
        else this.#logLines = [...this.#logLines, line].slice(-LOG_LINES_MAX);
      },
    });
    process.exited.then(() => {
      if (this.#state === "running") this.#state = "exited";
    });
    return process;
  }

  /** Prints and clears the buffered log lines. */
  flushLog(): void {
    for (const line of this.#logLines) printError(`${this.name} | ${line}`);
    this.#logLines = [];
  }

  /**
   * Kills the agent with SIGKILL if it is running, and restarts it otherwise.
   */
  toggle(): void {
    if (this.#state === "running") {
      this.#state = "killed";
      this.#process.kill("SIGKILL");
      printNotice(
        `${this.name} was killed; press ${this.number} to restart it`,
      );
    } else {
      this.#process = this.#start();
      printNotice(`${this.name} is restarting`);
    }
  }

  /**
   * Waits for the process to exit, and reports an unexpected exit unless the
   * session has ended.
   */
  async reportUnexpectedExit(isStopped: () => boolean): Promise<void> {
    await this.exited;
    if (isStopped() || this.#state !== "exited") return;
    this.flushLog();
    const restartHint = isTerminal("stdin")
      ? `Press ${this.number} to restart it`
      : "To restart all nodes, press Ctrl-C and run `proglog dev` again";
    printNotice(
      `${this.name} exited; the cluster works as long as two nodes run. ${restartHint}`,
    );
  }

  /** Stops the agent gracefully and waits for it to exit. */
  async stop(): Promise<void> {
    this.#state = "killed";
    this.#process.kill();
    await this.exited;
  }
}

/**
 * Handles key presses and reports leader changes until the user quits or a
 * signal arrives. Without a terminal, it also returns once all agents have
 * exited.
 */
export async function superviseNodes(
  nodes: readonly DevNode[],
  { client, interrupted }: {
    readonly client: ProglogClient;
    readonly interrupted: Promise<unknown>;
  },
): Promise<void> {
  const quit = Promise.withResolvers<void>();
  let isStopped = false;
  const watch = (node: DevNode) => node.reportUnexpectedExit(() => isStopped);
  const leaderWatcher = new LeaderWatcher(client, nodes);
  const toggle = (node: DevNode | undefined) => {
    if (node === undefined) return;
    node.toggle();
    leaderWatcher.resetElectionTimer();
    const runningCount = nodes.filter(({ isRunning }) => isRunning).length;
    if (runningCount < majority(nodes.length)) {
      printNotice(
        `${runningCount} of ${nodes.length} nodes running: writes block until another one starts`,
      );
    }
    watch(node);
  };
  const stopListening = listenToKeys((key) => {
    if (key === "q") quit.resolve();
    else if (key === "l") toggle(leaderWatcher.leader);
    else toggle(nodes.find(({ number }) => `${number}` === key));
  });
  const allExited = Promise.all(nodes.map(watch));
  const exitConditions = isTerminal("stdin") ? [] : [allExited];
  try {
    await Promise.race([
      interrupted,
      quit.promise,
      leaderWatcher.reportChanges(() => isStopped),
      ...exitConditions,
    ]);
  } finally {
    isStopped = true;
    stopListening();
  }
}

/** Polls the cluster and reports each leader change. */
export class LeaderWatcher {
  readonly #client: Pick<ProglogClient, "status">;
  readonly #nodes: readonly DevNode[];
  #leader: DevNode | undefined;
  /**
   * The start of the election time that is reported with the next leader: when
   * a running leader was last seen, or when a node was last killed or started.
   */
  #electionStartMs = 0;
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

  /** The most recently reported leader, if any. */
  get leader(): DevNode | undefined {
    return this.#leader;
  }

  /**
   * Restarts the measurement of the election time, after a node was killed or
   * started.
   */
  resetElectionTimer(): void {
    this.#electionStartMs = this.#nowMs();
  }

  /** Prints leader changes until the session ends. */
  async reportChanges(isStopped: () => boolean): Promise<void> {
    while (!isStopped()) {
      const change = await this.poll();
      if (change !== undefined) printNotice(change);
      await pause(POLL_INTERVAL_MS);
    }
  }

  /** Returns a message if the leader has changed since the previous call. */
  async poll(): Promise<string | undefined> {
    const name = await this.#fetchLeaderName();
    const leader = this.#nodes.find((node) => node.name === name);
    // The other nodes keep reporting a killed leader until they detect its
    // failure.
    if (!leader?.isRunning) return undefined;
    const previous = this.#leader;
    const seconds = (this.#nowMs() - this.#electionStartMs) / 1000;
    this.#leader = leader;
    this.#electionStartMs = this.#nowMs();
    if (leader === previous) return undefined;
    const elapsedSuffix = previous ? `, after ${seconds.toFixed(1)} s` : "";
    return `${leader.name} leads${elapsedSuffix}`;
  }

  async #fetchLeaderName(): Promise<string | undefined> {
    try {
      const { logs: [log] } = await this.#client.status();
      return log?.raft?.leaderName;
    } catch (_) {
      // Errors are expected here: the user is killing nodes on purpose.
      return undefined;
    }
  }
}
