/**
 * Checks a rolling upgrade against the simulator's own record of which release each
 * machine runs, and since when it is in contact. It never consults gossip.
 *
 * Invariants:
 * 1. Before the raise, a leader of the current release commits only trims.
 * 2. A leader proposes the raise only if a majority of the members runs the current
 *    release, or did so too recently for the leader to know better.
 * 3. A leader does not propose the raise while an older member is in contact.
 * 4. An agent exits as too old only if it is older, and the raise has been proposed.
 */
import { tryDecodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import {
  FEATURE_LEVEL,
  STREAM_BASES,
} from "../../../core/cluster/section_tags.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { PendingEntry } from "../../../core/replica/stored/entries.ts";
import { fail } from "../world/fail.ts";
import type { NodeWorld } from "./node_world.ts";
import type { Release, SimNode } from "./sim_node.ts";

/** The time within which a leader must have noticed that a member is back. */
const RETURN_NOTICED_MS = 1_000;
/** The time within which a leader must have noticed that a member is gone. */
const ABSENCE_NOTICED_MS = 2_000;

/** An interval in which a machine ran one release and could reach the others. */
interface Contact {
  readonly release: Release;
  readonly fromMs: number;
  toMs: number;
}

/** The checker of one upgrade. */
export class UpgradeChecker {
  readonly #world: NodeWorld;
  readonly #contacts = new Map<SimNode, Contact[]>();
  /** The release of the leader of each term. */
  readonly #leaders = new Map<number, Release>();
  readonly #watched = new WeakSet<Sections>();
  #isRaiseProposed = false;
  #raiseIndex = Infinity;

  constructor(world: NodeWorld) {
    this.#world = world;
    for (const node of world.nodes.values()) this.#contacts.set(node, []);
  }

  /** Whether a leader has applied the raise. */
  get isRaised(): boolean {
    return this.#raiseIndex < Infinity;
  }

  /** Records whether a node is running and connected. */
  recordContact(node: SimNode, state: "connected" | "absent"): void {
    const { nowMs } = this.#world.events;
    const contacts = this.#contacts.get(node)!;
    const last = contacts.at(-1);
    const isOpen = last?.toMs === Infinity;
    if (state === "absent" && isOpen) last.toMs = nowMs;
    if (state === "connected" && !isOpen) {
      contacts.push({ release: node.release, fromMs: nowMs, toMs: Infinity });
    }
  }

  /** Records a leader, and checks the commands that it proposes and the entries that it applies. */
  recordLeader(node: SimNode, term: number): void {
    const world = this.#world;
    this.#leaders.set(term, node.release);
    if (node.release === "current" && !this.isRaised) {
      world.countEvent("upgrade_leader_below_level");
    }
    const { sections } = node.agent!.node.groups.replica!;
    if (this.#watched.has(sections)) return;
    this.#watched.add(sections);
    const { apply, checkCommand } = sections;
    sections.checkCommand = (command) => {
      if (command.section === FEATURE_LEVEL) {
        world.check(() => this.#checkRaise(node));
      }
      return checkCommand.call(sections, command);
    };
    sections.apply = (entry) => {
      world.check(() => this.#checkEntry(entry as PendingEntry));
      return apply.call(sections, entry);
    };
  }

  /** Checks invariant 4 for an agent that has exited. */
  checkTooOld(node: SimNode): void {
    if (node.release === "previous" && this.#isRaiseProposed) return;
    fail(`Upgrade: ${node.id} exits as too old without a cause`);
  }

  /** Checks invariant 1. The entries of the bootstrap have no leader. */
  #checkEntry({ index, term, command, recordCount }: PendingEntry): void {
    if (index >= this.#raiseIndex || this.#leaders.get(term) !== "current") {
      return;
    }
    if (command?.section === FEATURE_LEVEL) {
      if (!this.#isRaiseProposed) fail("Upgrade: the raise was not checked");
      this.#raiseIndex = index;
      return this.#world.recordEvent("upgrade_raised", `at entry ${index}`);
    }
    const isAllowed = command === undefined
      ? recordCount === 0
      : command.section === STREAM_BASES ||
        tryDecodeLogCommand(command)?.kind === "trim";
    if (isAllowed) return;
    fail(`Upgrade: the current release wrote entry ${index} before the raise`);
  }

  /** Checks invariants 2 and 3. */
  #checkRaise(leader: SimNode): void {
    const { nowMs } = this.#world.events;
    this.#isRaiseProposed = true;
    let upgradedCount = 0;
    for (const [node, contacts] of this.#contacts) {
      // A node responds before its start has ended and its contact is recorded.
      const isUpgraded =
        (node.release === "current" && node.agent !== undefined) ||
        contacts.some(({ release, toMs }) =>
          release === "current" && toMs > nowMs - ABSENCE_NOTICED_MS
        );
      if (isUpgraded) upgradedCount += 1;
      const last = contacts.at(-1);
      const isOlderInContact = last?.release === "previous" &&
        last.toMs === Infinity && last.fromMs <= nowMs - RETURN_NOTICED_MS;
      if (isOlderInContact && this.#isConnected(leader)) {
        fail(
          `Upgrade: ${leader.id} raises the level while ${node.id} is older`,
        );
      }
    }
    if (2 * upgradedCount > this.#contacts.size) return;
    fail(`Upgrade: ${leader.id} raises the level without a majority`);
  }

  /** Reports whether a node has been able to hear the others for long enough. */
  #isConnected(node: SimNode): boolean {
    const last = this.#contacts.get(node)!.at(-1);
    return last?.toMs === Infinity &&
      last.fromMs <= this.#world.events.nowMs - RETURN_NOTICED_MS;
  }
}
