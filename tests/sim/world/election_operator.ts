/**
 * Simulates an operator who follows "No leader" in the runbook, and checks that no
 * election is forced without that operator and that each one is reported. The
 * operator waits for every voter that can return, so the history checker still
 * tolerates no loss. tests/sim/raft forces elections that do lose entries.
 */
import { isProglogError } from "../../../core/errors.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { fail } from "./fail.ts";
import type { World, WorldNode } from "./world.ts";

const POLL_MS = 250;
/** The time for which the operator waits for a voter after all faults have ended. */
const PATIENCE_MS = 3_000;
/** The time for which the operator leaves a report in place. */
const DISMISSAL_DELAY_MS = 1_000;
/** The time within which a command takes effect, if a paused node delays it. */
const COMMAND_LIFETIME_MS = 20_000;

/** Forces blocked elections and dismisses their reports, in both phases of a run. */
export class ElectionOperator {
  readonly #world: World<WorldNode>;
  readonly #mayReturn: (id: string) => boolean;
  /** The time at which each forced election was first seen, by term. */
  readonly #forcedAtMs = new Map<number, number>();
  #dismissedTerm = 0;
  #lastCommandAtMs = -Infinity;
  /** The last time at which there were faults or a leader. */
  #waitingSinceMs = 0;

  /** `mayReturn` reports whether a machine that will run still has a node's disk. */
  constructor(world: World<WorldNode>, mayReturn: (id: string) => boolean) {
    this.#world = world;
    this.#mayReturn = mayReturn;
  }

  /** Starts to watch the cluster. */
  start(): void {
    this.#world.events.after(POLL_MS, () => {
      this.#world.check(() => this.#poll());
      this.start();
    });
  }

  #poll(): void {
    const world = this.#world;
    const replicas = [...world.nodes.values()]
      .filter((node) => world.isReachable(node)).map(({ replica }) => replica!);
    if (world.isSafetyPhase || replicas.some(({ isLeader }) => isLeader)) {
      this.#waitingSinceMs = world.events.nowMs;
    }
    for (const replica of replicas) {
      if (replica.isLeader) this.#checkLeader(replica);
      else this.#forceIfNeeded(replica);
    }
  }

  #forceIfNeeded(replica: Replica): void {
    const absent = replica.status().blockedElection?.absent;
    if (absent === undefined) return;
    const { nowMs } = this.#world.events;
    const hasWaited = nowMs - this.#waitingSinceMs >= PATIENCE_MS;
    if (absent.some(this.#mayReturn) && !hasWaited) return;
    this.#lastCommandAtMs = nowMs;
    this.#world.recordEvent("force_election", `without ${absent.join(" ")}`);
    this.#run(replica.forceElection());
  }

  #checkLeader(replica: Replica): void {
    const { nowMs } = this.#world.events;
    const { id, term, configuration, forcedWithout, possibleLoss } = replica
      .status();
    if (forcedWithout !== undefined && !this.#forcedAtMs.has(term)) {
      this.#forcedAtMs.set(term, nowMs);
      const isCommanded = nowMs - this.#lastCommandAtMs <= COMMAND_LIFETIME_MS;
      // A learner is absent from every election, and may have been promoted since.
      const isUnchanged = replica.status().configurationIndex <=
        replica.status().forcedElections!.at(-1)!.last.index;
      const lacksVoter = voterIds(configuration).some((it) =>
        forcedWithout.includes(it)
      );
      if (isUnchanged && lacksVoter && !isCommanded) {
        fail(
          `Forced election: ${id} leads term ${term} without an operator's command`,
        );
      }
      if (possibleLoss?.term !== term && this.#dismissedTerm < term) {
        fail(`Forced election: ${id} does not report that of term ${term}`);
      }
    }
    if (possibleLoss === undefined) return;
    const forcedAtMs = this.#forcedAtMs.get(possibleLoss.term) ?? 0;
    if (nowMs - forcedAtMs < DISMISSAL_DELAY_MS) return;
    this.#dismissedTerm = Math.max(this.#dismissedTerm, possibleLoss.term);
    this.#world.recordEvent("dismiss_loss", `term ${possibleLoss.term}`);
    this.#run(replica.dismissLoss(possibleLoss.term));
  }

  /** Runs a command. The next poll repeats it after an expected failure. */
  #run(command: Promise<unknown>): void {
    command.catch((error) => {
      if (!isProglogError(error)) this.#world.reportViolation(error);
    });
  }
}
