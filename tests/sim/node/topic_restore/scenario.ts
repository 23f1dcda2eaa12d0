/**
 * The seeded scenario of `backup restore --topic`. A job topic is filled, backed up and
 * deleted. It is then restored under faults, in several runs, while clients try to use it.
 */
import assert from "node:assert/strict";
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { QUEUE_NAME_DEFAULT } from "../../../../core/text/vocabulary.ts";
import { decodeJson } from "../../../../net/client/records.ts";
import { WALL_START_MS } from "../../world/host.ts";
import { SeededRandom } from "../../world/random.ts";
import { Trace } from "../../world/trace.ts";
import { ClientMachine } from "../client_machine.ts";
import { NodeNemesis } from "../node_nemesis.ts";
import { NodeWorld } from "../node_world.ts";
import { NO_FAULTS, runFor, runUntilSettled, SETTLE_MS } from "../scenario.ts";
import { REJECTIONS, TopicClients } from "./clients.ts";
import { CURSOR, type JobState, LOGS, RestoreModel, TOPIC } from "./model.ts";
import {
  findOpenedLog,
  type RestoreCall,
  runRestore,
  takeClusterBackup,
} from "./operator.ts";

const JOB_COUNT = 24;
/** The delay of some open jobs. It outlasts the backup. */
const JOB_DELAY_MS = 20_000;
/** The maximum number of calls by which a run of the restore outlasts the previous one. */
const CALL_STEP_MAX = 16;
/** The maximum number of calls of the restore before the first kill of a leader. */
const FIRST_KILL_CALLS_MAX = 80;
/** The maximum number of calls between later kills. */
const NEXT_KILL_CALLS_MAX = 200;
const TRANSFER_EVERY_MS = 4_000;
/** The time after which the random faults end even if the restore is incomplete. */
const FAULTS_MAX_MS = 60_000;
/** The time within which a phase must end. It only detects a hang. */
const PHASE_MAX_MS = 180_000;
/** The time within which the clients must catch up once the faults have ended. */
const CATCH_UP_MAX_MS = 60_000;

/** Runs the scenario, and resolves to the counts of its events. Rejects on a violation. */
export async function simulateTopicRestore(
  seed: number,
  trace = new Trace({ mode: "off" }),
): Promise<ReadonlyMap<string, number>> {
  const options = drawFaults(seed);
  const world = new NodeWorld(options, trace);
  using _clock = useVirtualDate(world);
  const random = new SeededRandom(seed ^ 0x7e570);
  const [operator, application] = ["operator", "application"].map((name) => {
    world.clients.push(name);
    return new ClientMachine(world, name, random.fork());
  });
  const run = <T>(work: Promise<T>) =>
    runUntilSettled(world, work, PHASE_MAX_MS);
  const model = new RestoreModel();
  for (const host of world.hosts.values()) host.start();
  await runFor(world, SETTLE_MS);
  await run(fillTopic(operator, model));
  const backup = await run(takeClusterBackup(operator));
  await run(operator.client.topics.delete(TOPIC));

  const endFaults = startFaults(world, options);
  const clients = new TopicClients(application, model);
  const restore = new InterruptedRestore(operator, backup);
  clients.start(restore.created.promise);
  await run(restore.complete());
  await runFor(world, 2_000);
  endFaults();

  const haveWritten = () =>
    world.coverage.has("produced") && world.coverage.has("added");
  await runFor(world, CATCH_UP_MAX_MS, haveWritten);
  assert.ok(haveWritten(), "The restored topic accepts no appends");
  await run(clients.stopWriters());
  await runFor(world, SETTLE_MS);
  const partitions = await run(readPartitions(operator));
  model.checkRecords(partitions);
  const listPending = () => model.listPending(partitions);
  await runFor(world, CATCH_UP_MAX_MS, () => listPending().length === 0);
  assert.deepEqual(listPending(), []);
  await run(checkEndedJobs(operator, model));
  return world.coverage;
}

/** Returns the options of three nodes whose faults destroy no data. */
function drawFaults(seed: number) {
  const random = new SeededRandom(seed ^ 0xfa017);
  const disabled = Object.keys(NO_FAULTS)
    .filter((name) => name.endsWith("EveryMs"))
    .map((name) => [name, Infinity]);
  return {
    ...NO_FAULTS,
    ...Object.fromEntries(disabled),
    seed,
    machineCount: 3,
    spareCount: 0,
    limits: [],
    moveChance: 0,
    criticalCrashChance: 0,
    loss: random.pick([0.01, 0.05]),
    duplication: random.pick([0, 0.01]),
    delayMaxMs: random.pick([1, 5, 20]),
    syncMaxMs: random.pick([1, 5, 20]),
    crashEveryMs: random.pick([10_000, Infinity]),
    pauseEveryMs: random.pick([10_000, Infinity]),
    partitionEveryMs: random.pick([15_000, Infinity]),
    isolateEveryMs: random.pick([10_000, Infinity]),
  };
}

/** Makes `Date.now`, which the restore calls, return the time of the simulation. */
function useVirtualDate({ events }: NodeWorld): Disposable {
  const { now } = Date;
  Date.now = () => WALL_START_MS + Math.floor(events.nowMs);
  return { [Symbol.dispose]: () => void (Date.now = now) };
}

/** Starts the faults, and returns the function that ends them. */
function startFaults(world: NodeWorld, options): () => void {
  const nemesis = new NodeNemesis(world, options);
  const random = world.random.fork();
  nemesis.start();
  world.every(TRANSFER_EVERY_MS, () => {
    const to = random.pick([...world.nodes.values()]).nodeId;
    if (to) world.transfer(world.pickServer(random)?.replica, to);
  });
  const end = () => {
    world.isSafetyPhase = false;
    nemesis.stopFaults();
  };
  world.events.after(FAULTS_MAX_MS, end);
  return end;
}

/** Creates the topic with done, dead and open jobs, and a cursor in each partition. */
async function fillTopic(
  machine: ClientMachine,
  model: RestoreModel,
): Promise<void> {
  const { client, random } = machine;
  await client.topics.create(TOPIC, { partitionCount: LOGS.length });
  const queue = client.queue(TOPIC, { attemptsMax: 100, retryMs: 10 });
  const add = async (state: JobState, delayMs = 0) => {
    const id = `${state}-${model.jobs.size}`;
    model.jobs.set(id, state);
    await queue.add(id, { id, key: `${model.jobs.size}`, delayMs });
  };
  await add("done");
  await add("dead");
  while (model.jobs.size < JOB_COUNT) {
    const state = random.pick(["done", "done", "dead", "open"] as const);
    await add(state, state === "open" ? JOB_DELAY_MS : 0);
  }
  const worker = queue.work((job) => {
    const state = model.jobs.get(job.id);
    if (state === "open") return job.postpone({ afterMs: JOB_DELAY_MS });
    return state === "dead" ? job.dead("poison") : `result of ${job.id}`;
  });
  for (const [id, state] of model.jobs) {
    if (state === "done") await queue.waitFor(id);
    if (state === "dead") await assert.rejects(queue.waitFor(id), /is dead/);
  }
  await worker.close();
  for (let count = 0; count < JOB_COUNT / 4; count++) await add("open");

  model.original.push(...await readPartitions(machine));
  assert.deepEqual(model.original.flat().sort(), [...model.jobs.keys()].sort());
  for (const [partition, log] of LOGS.entries()) {
    const { length } = model.original[partition];
    assert.ok(length > 0, `${log} has no jobs`);
    const offset = 1 + random.below(length);
    await client.cursors.put({ log, cursor: CURSOR, offset });
    model.positions.push(offset);
  }
}

/** Returns the names in each partition, and checks that they are indexed by their offsets. */
function readPartitions({ client }: ClientMachine): Promise<string[][]> {
  return Promise.all(LOGS.map((log) =>
    Array.fromAsync(
      client.records({ log, consistency: "linearizable" }),
      (record, index) => {
        assert.equal(record.offset, index);
        return decodeJson(record);
      },
    )
  ));
}

/** Checks that the done jobs have kept their results, and the dead ones their reasons. */
async function checkEndedJobs(
  { client }: ClientMachine,
  model: RestoreModel,
): Promise<void> {
  const queue = client.queue(TOPIC);
  for (const [id, state] of model.jobs) {
    if (state === "open") continue;
    assert.partialDeepStrictEqual(await queue.get(id), {
      ...{ id, state, data: id },
      ...(state === "done"
        ? { result: `result of ${id}` }
        : { error: "poison" }),
    });
  }
  const letters = [];
  for (const log of LOGS) {
    const selection = { log, queue: QUEUE_NAME_DEFAULT, state: "dead" };
    letters.push(...await Array.fromAsync(client.queues.jobs(selection)));
  }
  const dead = [...model.jobs.values()].filter((state) => state === "dead");
  assert.equal(letters.length, dead.length, "The number of dead jobs differs");
}

/** A restore that is repeated until it is complete. Each run is interrupted later. */
class InterruptedRestore {
  /** Resolves when the restore has created the first partition. */
  readonly created = Promise.withResolvers<void>();
  readonly #machine: ClientMachine;
  readonly #backup;
  #callLimit = 0;
  #callsUntilKill: number;
  #hasAppended = false;
  /** The partition before whose opening one run is interrupted. The last one opens first. */
  #logToInterrupt: string;
  /** Whether a run has sent the request that completes the restore. */
  #hasSentLastCall = false;

  constructor(machine: ClientMachine, backup) {
    this.#machine = machine;
    this.#backup = backup;
    this.#callsUntilKill = machine.random.below(FIRST_KILL_CALLS_MAX);
    this.#logToInterrupt = machine.random.pick(LOGS.slice(0, -1));
  }

  /** Repeats the restore until a run succeeds. */
  async complete(): Promise<void> {
    const machine = this.#machine;
    while (!await this.#attempt()) {
      await machine.pause(500);
      if (this.#hasAppended) await this.#awaitRejections();
    }
  }

  /** Runs the restore once, and reports whether it is complete. */
  async #attempt(): Promise<boolean> {
    const { world, random } = this.#machine;
    this.#callLimit += 1 + random.below(CALL_STEP_MAX);
    let callCount = 0;
    try {
      await runRestore(this.#machine, this.#backup, (call) => {
        this.#observe(call);
        if (--this.#callsUntilKill <= 0) this.#killLeader();
        if (findOpenedLog(call) === this.#logToInterrupt) {
          this.#logToInterrupt = "";
          world.countEvent("opening_interrupted");
          call.interrupt();
        }
        if (++callCount !== this.#callLimit) return;
        // The delay lets the request be lost, be applied, or be answered.
        world.events.after(random.pick([0, 2, 20]), call.interrupt);
      });
      return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      world.addTrace(`the restore failed: ${error.message}`);
      // Exemption: a restore whose last response was lost cannot be repeated.
      const isNameTaken = error.details.kind === "restored_log" &&
        error.details["log"] === TOPIC;
      if (isNameTaken && this.#hasSentLastCall) return true;
      const isInterrupted = error.details.kind === "client_closed";
      if (isInterrupted) world.countEvent("restore_interrupted");
      else if (isOutage(error) || outcomeOf(error) === "unknown") {
        world.countEvent("restore_failed");
      } else throw error;
      return false;
    }
  }

  #observe(call: RestoreCall): void {
    const { method, args: [name] } = call;
    if (method === "logs.create" && name !== TOPIC) this.created.resolve();
    if (method === "produce") this.#hasAppended = true;
    if (findOpenedLog(call) === TOPIC) this.#hasSentLastCall = true;
  }

  #killLeader(): void {
    const { world, random } = this.#machine;
    const leader = world.nodes.values().find((it) => it.replica?.isLeader);
    if (leader === undefined) return;
    this.#callsUntilKill = random.below(NEXT_KILL_CALLS_MAX);
    const host = world.hosts.get(leader.name);
    world.events.after(random.pick([0, 2, 20]), () => {
      if (!host.isUp) return;
      world.recordEvent("leader_killed", leader.id);
      host.crash();
      world.events.after(1_000, () => host.start());
    });
  }

  /** Leaves the topic incomplete for a while, unless the gate has rejected every client. */
  async #awaitRejections(): Promise<void> {
    const machine = this.#machine;
    const endMs = machine.nowMs + 2 * SETTLE_MS;
    while (machine.nowMs < endMs) {
      if (REJECTIONS.every((name) => machine.world.coverage.has(name))) return;
      await machine.pause(500);
    }
  }
}
