/**
 * Commands for a section of the replicated state, beside the producers: each is
 * sent once. Checked: a place in the order holds one command on every replica
 * and in every life of it, a command has one place, the answer names it, and it
 * is behind all that was answered before the command was sent.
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

/** What it needs of the world. */
export interface CommandedCluster {
  readonly random: SeededRandom;
  readonly isStormy: boolean;
  pickServer(random: SeededRandom): ReplicaNode | undefined;
  every(meanMs: number, action: () => void): void;
  saw(sight: string): void;
  broke(error: unknown): void;
}

export class Commands {
  readonly section: SectionDefinition;
  readonly #places = new Map<number, string>();
  readonly #executed = new Map<string, number>();
  /** Refused for certain: never in the order. */
  readonly #refused = new Set<string>();
  #sentCount = 0;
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
      fail(`Commands: ${name} was refused and done`);
    }
  }

  #place(name: string, nth: number): void {
    const known = this.#places.get(nth) ?? name;
    const place = this.#executed.get(name) ?? nth;
    if (known !== name || place !== nth || this.#refused.has(name)) {
      fail(`Commands: ${name} is at ${nth} and ${place}, where ${known} is`);
    }
    this.#places.set(nth, name);
    this.#executed.set(name, nth);
  }
}

function nameOf(command: Uint8Array): string {
  return String(byteWindow(command).view.getUint32(1));
}
