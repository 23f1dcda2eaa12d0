/**
 * A workload of commands for the replicated state. Each command is sent once,
 * and these invariants are checked:
 *
 * - Each position in the execution order holds the same command on every
 *   replica, even across restarts.
 * - Each command has one position, which its response reports.
 * - A command is ordered after all commands that completed before it was sent.
 */
import type { SectionDefinition } from "../../../core/cluster/life_cycle.ts";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { byteWindow } from "../../../core/bytes/bytes.ts";
import {
  REGISTER,
  registerSection,
  REJECTED,
} from "../../support/register_section.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import type { ReplicaNode } from "./replica_node.ts";

/** The parts of a simulated cluster that the workload uses. */
export interface CommandCluster {
  readonly random: SeededRandom;
  readonly isSafetyPhase: boolean;
  pickServer(random: SeededRandom): ReplicaNode | undefined;
  every(meanMs: number, action: () => void): void;
  countEvent(eventName: string): void;
  reportViolation(error: unknown): void;
}

/** Sends commands to a test section and checks their execution order. */
export class Commands {
  /** The section that every replica must register. */
  readonly section: SectionDefinition;
  /** Command IDs by position. */
  readonly #commandsByPosition = new Map<number, string>();
  /** Positions by command ID. */
  readonly #positions = new Map<string, number>();
  /**
   * Commands that were rejected with a definite error, and must never be
   * executed.
   */
  readonly #rejected = new Set<string>();
  #sentCount = 0;
  /** The highest position that a response has reported. */
  #respondedEnd = 0;

  constructor(reportViolation: (error: unknown) => void) {
    this.section = registerSection((command, position) => {
      try {
        this.#recordPosition(parseCommandId(command), position);
      } catch (error) {
        reportViolation(error);
      }
    });
  }

  /**
   * Sends commands at a mean interval of `everyMs` until the safety phase ends.
   */
  start(cluster: CommandCluster, everyMs: number): void {
    const random = cluster.random.fork();
    cluster.every(everyMs, () => this.#send(cluster, random));
  }

  #send(cluster: CommandCluster, random: SeededRandom): void {
    const node = cluster.pickServer(random);
    const replica = node?.replica;
    if (node === undefined || replica === undefined) return;
    const { incarnation } = node;
    const { bytes, view } = byteWindow(new Uint8Array(5));
    bytes[0] = random.chance(0.1) ? REJECTED : 1;
    view.setUint32(1, ++this.#sentCount);
    const floor = this.#respondedEnd;
    replica.execute({ section: REGISTER, bytes }).then((result) => {
      if (incarnation !== node.incarnation) return;
      cluster.countEvent(result.ok ? "command_done" : "command_refused");
      if (result.ok !== (bytes[0] !== REJECTED)) fail("Commands: wrong result");
      if (result.ok) {
        this.#checkResponse(parseCommandId(bytes), result.response, floor);
      }
    }, (error) => {
      if (incarnation !== node.incarnation) return;
      if (!isProglogError(error)) throw error;
      cluster.countEvent(`command_${outcomeOf(error)}`);
      if (outcomeOf(error) === "not_done") {
        this.#recordRejection(parseCommandId(bytes));
      }
    }).catch((error) => cluster.reportViolation(error));
  }

  #checkResponse(commandId: string, response: Uint8Array, floor: number): void {
    const position = byteWindow(response).view.getUint32(0);
    this.#recordPosition(commandId, position);
    if (position <= floor) {
      fail(`Commands: ${commandId} is at ${position}, not after ${floor}`);
    }
    this.#respondedEnd = Math.max(this.#respondedEnd, position);
  }

  #recordRejection(commandId: string): void {
    this.#rejected.add(commandId);
    if (this.#positions.has(commandId)) {
      fail(`Commands: ${commandId} was rejected but executed`);
    }
  }

  #recordPosition(commandId: string, position: number): void {
    const known = this.#commandsByPosition.get(position) ?? commandId;
    const knownPosition = this.#positions.get(commandId) ?? position;
    if (
      known !== commandId || knownPosition !== position ||
      this.#rejected.has(commandId)
    ) {
      fail(
        `Commands: ${commandId} is at positions ${position} and ${knownPosition}, and ${position} holds ${known}`,
      );
    }
    this.#commandsByPosition.set(position, commandId);
    this.#positions.set(commandId, position);
  }
}

function parseCommandId(command: Uint8Array): string {
  return String(byteWindow(command).view.getUint32(1));
}
