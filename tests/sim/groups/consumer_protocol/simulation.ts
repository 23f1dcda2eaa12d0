/**
 * One run of a group that uses the consumer protocol (KIP-848), in some seeds with
 * classic members. After a period of faults the group must settle, survive a
 * failover without a rebalance, and migrate in both directions.
 */
import assert from "node:assert/strict";
import { EventQueue } from "../../world/event_queue.ts";
import { SeededRandom } from "../../world/random.ts";
import type { Trace } from "../../world/trace.ts";
import { ELECTION_MAX_MS, SimCluster } from "../cluster.ts";
import { GROUP_ID } from "../options.ts";
import type { GroupSimResult } from "../simulation.ts";
import { Checker } from "./checker.ts";
import { ClassicProcess } from "./classic_process.ts";
import { HeartbeatProcess } from "./heartbeat_process.ts";
import {
  drawProtocolOptions,
  FAULT_MAX_MS,
  FAULT_PERIOD_MS,
  TOPICS,
} from "./options.ts";
import { type Environment, LATENCY_MS, type Process } from "./process.ts";

/** The events that a batch of seeds must cover. */
export const PROTOCOL_EVENTS: readonly string[] = [
  "delayed_revocation",
  "downgraded",
  "handover",
  "lists_shared",
  "lost_response",
  "matches_grown",
  "minimal_join",
  "resubscribe",
  "size_limit",
  "stale_owner",
  "static_restart",
  "store_failed",
  "store_interrupted",
  "topic_created",
  "topic_deleted",
  "topic_grown",
  "unknown_member",
  "unreleased_instance_id",
  "upgraded",
];

const STRICT_FAULTS = [
  "close",
  "close",
  "pause",
  "stall",
  "failover",
  "topic",
  "resubscribe",
];
const FAULTS = [...STRICT_FAULTS, "crash", "duplicate"];
/** Long names, so that a few of them fill a group. Together they have 3 MB. */
const MATCHES = Array.from(
  { length: 100 },
  (_, index) => `m${index}`.padEnd(30_000, "x"),
).sort();
/** Enough time for a few rebalances with the slowest store. */
const REBALANCE_MS = 10_000;
/** The number of microtask turns in which the promises of an event settle. */
const SETTLE_TURNS = 6;

type ProcessClass = typeof ClassicProcess | typeof HeartbeatProcess;

/** Simulates one seed. */
export function simulateProtocol(
  seed: number,
  trace?: Trace,
): Promise<GroupSimResult> {
  return new Simulation(seed, trace).run();
}

class Simulation implements Environment {
  readonly world: Environment["world"];
  readonly cluster: SimCluster;
  readonly partialGenerations = new Set<number>();
  readonly #checker = new Checker(this);
  readonly #coverage = new Map<string, number>();
  /** The processes of each consumer, oldest first. */
  readonly #slots: Process[][];
  #changeCount = 0;
  #nextTopicId = 1;
  #violation: Error | undefined;

  constructor(seed: number, trace: Trace | undefined) {
    const events = new EventQueue();
    const options = drawProtocolOptions(seed);
    this.world = {
      options,
      events,
      random: new SeededRandom(seed),
      hasFaults: true,
      note: (name, details) => {
        this.#coverage.set(name, (this.#coverage.get(name) ?? 0) + 1);
        trace?.add(() => `${events.nowMs} ${name} ${details?.() ?? ""}`);
      },
    };
    this.cluster = new SimCluster(this.world);
    this.cluster.checkStore = (change, result) =>
      this.#checker.checkStore(change, result);
    this.#slots = Array.from({ length: options.consumerCount }, () => []);
  }

  readonly fail = (error: Error): void => {
    this.#violation ??= error;
  };

  readonly onChange = (): void => {
    this.#changeCount += 1;
    this.#checker.checkOwners(this.#all());
  };

  async run(): Promise<GroupSimResult> {
    try {
      await this.#injectFaults();
      await this.#recover();
      await this.#failOverCleanly();
      if (this.world.options.classicProbability > 0) {
        await this.#migrate(ClassicProcess);
        await this.#migrate(HeartbeatProcess);
      }
      await this.#restartStaticMember();
      await this.#addMember();
      await this.#abandonGroup();
    } catch (error) {
      this.fail(error as Error);
    }
    return {
      violation: this.#violation,
      coverage: this.#coverage,
      acknowledgedCount: this.#changeCount,
      eventCount: this.world.events.ordinal,
    };
  }

  async #injectFaults(): Promise<void> {
    const { events, random, options } = this.world;
    for (const topic of TOPICS.slice(1)) this.#changeTopic(topic);
    if (options.hasPattern) this.#changeMatches();
    this.#startMissing();
    for (;;) {
      await this.#advance(
        2 * LATENCY_MS.to + random.below(options.faultIntervalMaxMs),
      );
      if (events.nowMs > FAULT_PERIOD_MS) break;
      const slot = random.below(options.consumerCount);
      if (this.#running(slot) === undefined) this.#start(slot);
      else {
        this.#inject(
          random.pick(options.isStrict ? STRICT_FAULTS : FAULTS),
          slot,
        );
      }
    }
    this.world.hasFaults = false;
    this.cluster.matches = this.cluster.matches.slice(0, 1);
  }

  /** Changes the matches of the pattern. */
  #changeMatches(): void {
    const { cluster, world: { random, note } } = this;
    const count = random.pick([1, 2, 30, 60, MATCHES.length]);
    if (count > cluster.matches.length) note("matches_grown", () => `${count}`);
    cluster.matches = MATCHES.slice(0, count);
  }

  #inject(fault: string, slot: number): void {
    const { events, random, options, note } = this.world;
    if (fault === "failover") return this.cluster.failOver();
    if (fault === "topic") return this.#changeTopic(random.pick(TOPICS));
    if (fault === "resubscribe" && options.hasPattern) {
      return this.#changeMatches();
    }
    const process = this.#running(slot)!;
    const untilMs = events.nowMs + random.below(FAULT_MAX_MS);
    note(fault, () => process.name);
    if (fault === "pause") process.pausedUntilMs = untilMs;
    else if (fault === "stall") process.stalledUntilMs = untilMs;
    else if (fault === "resubscribe") process.subscribe(this.#drawTopics());
    else if (fault === "close") process.close();
    else if (fault === "crash") process.crash();
    else if (slot < options.staticCount) this.#start(slot);
  }

  #changeTopic(name: string): void {
    const { random, options, note } = this.world;
    const { topics } = this.cluster;
    // Classic members know topics by name, so they cannot tell incarnations apart.
    if (
      options.classicProbability === 0 && random.chance(0.5) &&
      topics.delete(name)
    ) {
      note("topic_deleted", () => name);
      if (random.chance(0.5)) return;
    }
    const old = topics.get(name);
    const partitionCount = (old?.partitionCount ?? 2) + 1 + random.below(3);
    topics.set(name, { id: old?.id ?? this.#nextTopicId++, partitionCount });
    note(
      old ? "topic_grown" : "topic_created",
      () => `${name} ${partitionCount}`,
    );
  }

  async #recover(): Promise<void> {
    // An instance ID is free only after the session of its last process has expired.
    await this.#advance(FAULT_MAX_MS + this.#timeoutsMs);
    this.#startMissing();
    await this.#settle();
  }

  async #failOverCleanly(): Promise<void> {
    const changeCount = this.#changeCount;
    this.cluster.failOver();
    await this.#advance(
      ELECTION_MAX_MS + this.world.options.sessionTimeoutMs + 1_000,
    );
    assert.equal(
      this.#changeCount,
      changeCount,
      "A failover caused a rebalance",
    );
    this.#checker.checkSettled(this.#all());
  }

  /** Replaces the processes of the other protocol, one at a time. */
  async #migrate(to: ProcessClass): Promise<void> {
    for (const slot of this.#slots.keys()) {
      if (this.#running(slot) instanceof to) continue;
      await this.#restart(slot, to);
      await this.#advance(this.world.random.below(1_000));
    }
    await this.#settle();
    const isClassic = !this.cluster.coordinator.describe(GROUP_ID)?.consumer;
    assert.equal(isClassic, to === ClassicProcess, "The group did not migrate");
    this.world.note(isClassic ? "downgraded" : "upgraded");
  }

  async #restartStaticMember(): Promise<void> {
    if (this.world.options.staticCount === 0) return;
    const revokedCount = this.#countRevoked();
    await this.#restart(0, HeartbeatProcess);
    await this.#settle();
    assert.equal(
      this.#countRevoked(),
      revokedCount,
      "The restart of a static member moved partitions",
    );
    this.world.note("static_restart");
  }

  async #addMember(): Promise<void> {
    const { options, note } = this.world;
    if (!options.hasEqualSubscriptions || options.assignor === "range") return;
    const revokedCount = this.#countRevoked();
    const partitionCount = this.#all().flatMap(({ owned }) => owned).length;
    this.#start(this.#slots.push([]) - 1, HeartbeatProcess);
    await this.#settle();
    assert.equal(
      this.#countRevoked() - revokedCount,
      Math.floor(partitionCount / this.#slots.length),
      "A join moved more partitions than necessary",
    );
    note("minimal_join");
  }

  async #abandonGroup(): Promise<void> {
    for (const process of this.#all()) process.crash();
    await this.#advance(100);
    this.cluster.failOver();
    await this.#advance(ELECTION_MAX_MS + this.#timeoutsMs);
    const members = this.cluster.history.at(-1)?.members;
    assert.deepEqual(members, [], "The stored group did not become empty");
    assert.equal(this.world.events.waitingCount, 0, "A timer is still set");
    assert.deepEqual(this.cluster.coordinator.groupIds(), []);
  }

  get #timeoutsMs(): number {
    const { sessionTimeoutMs, rebalanceTimeoutMs } = this.world.options;
    return sessionTimeoutMs + rebalanceTimeoutMs;
  }

  async #settle(): Promise<void> {
    await this.#advance(REBALANCE_MS);
    assert.equal(
      this.#all().length,
      this.#slots.length,
      "Not every consumer has one process",
    );
    this.#checker.checkSettled(this.#all());
  }

  async #advance(byMs: number): Promise<void> {
    const { events } = this.world;
    const endMs = events.nowMs + byMs;
    do {
      for (let turn = 0; turn < SETTLE_TURNS; turn++) await Promise.resolve();
      if (this.#violation !== undefined) throw this.#violation;
    } while (events.step(endMs));
  }

  async #restart(slot: number, to: ProcessClass): Promise<void> {
    const process = this.#running(slot)!;
    this.world.note("close", () => process.name);
    process.close();
    await this.#advance(2 * LATENCY_MS.to);
    this.#start(slot, to, process.topics);
  }

  #startMissing(): void {
    for (const slot of this.#slots.keys()) {
      if (this.#running(slot) === undefined) this.#start(slot);
    }
  }

  #start(
    slot: number,
    Class = this.#drawClass(),
    topics = this.#drawTopics(),
  ): void {
    const protocol = Class === ClassicProcess ? "classic" : "consumer";
    const name = `${protocol}${slot}.${this.#slots[slot].length}`;
    const isStatic = slot < this.world.options.staticCount;
    const instanceId = isStatic ? `instance${slot}` : undefined;
    this.world.note("start", () => `${name} [${topics}]`);
    this.#slots[slot].push(new Class(this, { name, instanceId, topics }));
  }

  #drawClass(): ProcessClass {
    const { random, options } = this.world;
    return random.chance(options.classicProbability)
      ? ClassicProcess
      : HeartbeatProcess;
  }

  #drawTopics(): readonly string[] {
    const { random, options } = this.world;
    if (options.hasEqualSubscriptions) return TOPICS;
    const first = random.pick(TOPICS);
    return TOPICS.filter((topic) => topic === first || random.chance(0.5));
  }

  #countRevoked(): number {
    return this.#slots.flat().reduce((sum, it) => sum + it.revokedCount, 0);
  }

  #running(slot: number): Process | undefined {
    return this.#slots[slot].find(({ isRunning }) => isRunning);
  }

  #all(): Process[] {
    return this.#slots.flat().filter(({ isRunning }) => isRunning);
  }
}
