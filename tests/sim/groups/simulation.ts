/**
 * One run of the consumer group simulator. After a period of faults the group must
 * converge, survive a failover and a restart of a static member without a
 * rebalance, and become empty once all its members are gone.
 */
import assert from "node:assert/strict";
import { EventQueue } from "../world/event_queue.ts";
import { SeededRandom } from "../world/random.ts";
import type { Trace } from "../world/trace.ts";
import { Checker } from "./checker.ts";
import { ELECTION_MAX_MS, SimCluster } from "./cluster.ts";
import { SimConsumer } from "./consumer.ts";
import { drawOptions, type World } from "./options.ts";

/** The events that a batch of seeds must cover. */
export const REQUIRED_EVENTS: readonly string[] = [
  "coordinator_not_available",
  "crash",
  "duplicate",
  "failover",
  "fenced_instance_id",
  "follow_up",
  "illegal_generation",
  "leave",
  "lost_message",
  "member_id_required",
  "pause",
  "skipped_assignment",
  "stale_owner",
  "stall",
  "store_failed",
  "store_failed_without_effect",
  "store_interrupted",
  "store_interrupted_without_effect",
  "unknown_member",
];

/** The outcome of a run. */
export interface GroupSimResult {
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  /** The number of generations whose assignments reached a consumer. */
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

const FAULTS = ["crash", "leave", "pause", "stall", "duplicate", "failover"];
const FAULT_PERIOD_MS = 30_000;
/** The longest pause or stall. It exceeds every timeout. */
const FAULT_MAX_MS = 7_000;
/** Enough time for the sessions of dead members to expire, and a few rebalances. */
const RECOVERY_MS = 15_000;
/** The number of microtask turns in which the promises of an event settle. */
const SETTLE_TURNS = 6;

/** Simulates one seed. */
export function simulate(seed: number, trace?: Trace): Promise<GroupSimResult> {
  return new Simulation(seed, trace).run();
}

class Simulation {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly checker: Checker;
  readonly #coverage = new Map<string, number>();
  /** The processes of each consumer. Only a static one can have several. */
  readonly #slots: SimConsumer[][];
  #processCount = 0;
  #violation: Error | undefined;

  constructor(seed: number, trace: Trace | undefined) {
    const events = new EventQueue();
    this.world = {
      options: drawOptions(seed),
      events,
      random: new SeededRandom(seed),
      hasFaults: true,
      note: (name, details) => {
        this.#coverage.set(name, (this.#coverage.get(name) ?? 0) + 1);
        trace?.add(() => `${events.nowMs} ${name} ${details?.() ?? ""}`);
      },
    };
    this.cluster = new SimCluster(this.world);
    this.checker = new Checker(this.world, this.cluster);
    const { consumerCount } = this.world.options;
    this.#slots = Array.from({ length: consumerCount }, () => []);
  }

  readonly fail = (error: Error): void => {
    this.#violation ??= error;
  };

  async run(): Promise<GroupSimResult> {
    try {
      await this.#injectFaults();
      await this.#converge();
      await this.#failOverCleanly();
      await this.#restartStaticMember();
      await this.#abandonGroup();
    } catch (error) {
      this.fail(error as Error);
    }
    return {
      violation: this.#violation,
      coverage: this.#coverage,
      acknowledgedCount: this.checker.generationCount,
      eventCount: this.world.events.ordinal,
    };
  }

  async #injectFaults(): Promise<void> {
    const { events, random, options } = this.world;
    this.#startMissing();
    while (events.nowMs < FAULT_PERIOD_MS) {
      await this.#advance(1 + random.below(options.faultIntervalMaxMs));
      const slot = random.below(options.consumerCount);
      const [process] = this.#running(slot);
      if (process === undefined) this.#start(slot);
      else this.#inject(random.pick(FAULTS), process, slot);
    }
    this.world.hasFaults = false;
  }

  #inject(fault: string, process: SimConsumer, slot: number): void {
    const { events, random, options, note } = this.world;
    if (fault === "failover") return this.cluster.failOver();
    if (fault === "duplicate" && slot >= options.staticCount) return;
    note(fault, () => process.name);
    const untilMs = events.nowMs + random.below(FAULT_MAX_MS);
    if (fault === "pause") process.pausedUntilMs = untilMs;
    else if (fault === "stall") process.stalledUntilMs = untilMs;
    else if (fault === "leave") process.leave();
    else {
      if (fault === "crash") process.crash();
      if (fault === "duplicate" || random.chance(0.5)) this.#start(slot);
    }
  }

  async #converge(): Promise<void> {
    // A process that resumes may still fence another one of its instance.
    await this.#advance(FAULT_MAX_MS + 1_000);
    this.#startMissing();
    await this.#advance(RECOVERY_MS);
    this.checker.checkConverged(this.#all());
  }

  async #failOverCleanly(): Promise<void> {
    const { joinCount } = this.checker;
    this.cluster.failOver();
    await this.#advance(
      ELECTION_MAX_MS + 2 * this.world.options.sessionTimeoutMs,
    );
    assert.equal(this.checker.joinCount, joinCount, "A failover caused joins");
    this.checker.checkConverged(this.#all());
  }

  async #restartStaticMember(): Promise<void> {
    const { random, options } = this.world;
    if (options.staticCount === 0) return;
    const { generationCount } = this.checker;
    const slot = random.below(options.staticCount);
    const [process] = this.#running(slot);
    process!.crash();
    this.#start(slot);
    await this.#advance(2 * options.sessionTimeoutMs);
    assert.equal(
      this.checker.generationCount,
      generationCount,
      "The restart of a static member caused a rebalance",
    );
    this.checker.checkConverged(this.#all());
  }

  async #abandonGroup(): Promise<void> {
    for (const process of this.#all()) process.crash();
    await this.#advance(100);
    this.cluster.failOver();
    await this.#advance(RECOVERY_MS);
    const members = this.cluster.history.at(-1)?.members;
    assert.deepEqual(members, [], "The stored group did not become empty");
    assert.equal(this.world.events.waitingCount, 0, "A timer is still set");
    assert.deepEqual(this.cluster.coordinator.groupIds(), []);
  }

  /** Runs the events of a period, and checks the owners after each. */
  async #advance(byMs: number): Promise<void> {
    const { events } = this.world;
    const endMs = events.nowMs + byMs;
    do {
      for (let turn = 0; turn < SETTLE_TURNS; turn++) await Promise.resolve();
      if (this.#violation !== undefined) throw this.#violation;
      this.checker.checkOwners(this.#all());
    } while (events.step(endMs));
  }

  #startMissing(): void {
    for (const slot of this.#slots.keys()) {
      if (this.#running(slot).length === 0) this.#start(slot);
    }
  }

  #start(slot: number): void {
    const isStatic = slot < this.world.options.staticCount;
    const process = new SimConsumer(this, {
      name: `c${slot}.${this.#processCount++}`,
      instanceId: isStatic ? `instance${slot}` : undefined,
      slot,
    });
    this.#slots[slot] = [...this.#running(slot), process];
  }

  #running(slot: number): SimConsumer[] {
    return this.#slots[slot]!.filter(({ isRunning }) => isRunning);
  }

  #all(): SimConsumer[] {
    return this.#slots.flat().filter(({ isRunning }) => isRunning);
  }
}
