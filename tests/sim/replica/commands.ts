/**
 * A workload of commands for the replicated state. Each command is sent once,
 * and these invariants are checked:
 *
 * - Each position in the execution order holds the same command on every
 *   replica, even across restarts.
 * - Each command has one position, which its response reports.
 * - A command is ordered after all commands that completed before it was sent.
 */
import type { SectionDefinition } from "../../../core/cluster/replicated_state.ts";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { byteWindow } from "../../../core/bytes.ts";
import {
  REFUSED,
  REGISTER,
  registerSection,
} from "../../support/register_section.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import type { ReplicaNode } from "./replica_node.ts";

/** The parts of a simulated cluster that the workload uses. */
export interface CommandedCluster {
  readonly random: SeededRandom;
  readonly isStormy: boolean;
  pickServer(random: SeededRandom): ReplicaNode | undefined;
  every(meanMs: number, action: () => void): void;
  saw(sight: string): void;
  broke(error: unknown): void;
}

/** Sends commands to a test section and checks their execution order. */
export class Commands {
  /** The section that every replica must register. */
  readonly section: SectionDefinition;
  /** Command IDs by position. */
  readonly #places = new Map<number, string>();
  /** Positions by command ID. */
  readonly #executed = new Map<string, number>();
  /**
   * Commands that were rejected with a definite error, and must never be
   * executed.
   */
  readonly #refused = new Set<string>();
  #sentCount = 0;
  /** The highest position that a response has reported. */
  #answeredEnd = 0;

  constructor(broke: (error: unknown) => void) {
    this.section = registerSection((command, nth) => {
      try {
        this.#place(nameOf(command), nth);
      } catch (error) {
        broke(error);
      }
    });
  }

  /**
   * Sends commands at a mean interval of `everyMs` until the safety phase ends.
   */
  start(cluster: CommandedCluster, everyMs: number): void {
    const random = cluster.random.fork();
    cluster.every(everyMs, () => this.#send(cluster, random));
  }

  #send(cluster: CommandedCluster, random: SeededRandom): void {
    const node = cluster.pickServer(random);
    const replica = node?.replica;
    if (node === undefined || replica === undefined) return;
    const { life } = node;
    const { bytes, view } = byteWindow(new Uint8Array(5));
    bytes[0] = random.chance(0.1) ? REFUSED : 1;
    view.setUint32(1, ++this.#sentCount);
    const floor = this.#answeredEnd;
    replica.execute({ section: REGISTER, bytes }).then((result) => {
      if (life !== node.life) return;
      cluster.saw(result.ok ? "command_done" : "command_refused");
      if (result.ok !== (bytes[0] !== REFUSED)) fail("Commands: wrong result");
      if (result.ok) this.#answered(nameOf(bytes), result.response, floor);
    }, (error) => {
      if (life !== node.life) return;
      if (!isProglogError(error)) throw error;
      cluster.saw(`command_${outcomeOf(error)}`);
      if (outcomeOf(error) === "not_done") this.#refuse(nameOf(bytes));
    }).catch((error) => cluster.broke(error));
  }

  #answered(name: string, answer: Uint8Array, floor: number): void {
    const nth = byteWindow(answer).view.getUint32(0);
    this.#place(name, nth);
    if (nth <= floor) {
      fail(`Commands: ${name} is at ${nth}, not after ${floor}`);
    }
    this.#answeredEnd = Math.max(this.#answeredEnd, nth);
  }

  #refuse(name: string): void {
    this.#refused.add(name);
    if (this.#executed.has(name)) {
      fail(`Commands: ${name} was rejected but executed`);
    }
  }

  #place(name: string, nth: number): void {
    const known = this.#places.get(nth) ?? name;
    const place = this.#executed.get(name) ?? nth;
    if (known !== name || place !== nth || this.#refused.has(name)) {
      fail(
        `Commands: ${name} is at positions ${nth} and ${place}, and ${nth} holds ${known}`,
      );
    }
    this.#places.set(nth, name);
    this.#executed.set(name, nth);
  }
}

function nameOf(command: Uint8Array): string {
  return String(byteWindow(command).view.getUint32(1));
}
