/**
 * An operator's restore to a point in time, from the archive of the running
 * cluster and during its faults. After the run, an agent starts on the restored
 * directory. It must have the records that were acknowledged before that time, and
 * none that was sent after it. It must also fence the producers that outlive it.
 */
import { isProglogError } from "../../../core/errors.ts";
import { restoreFromArchive } from "../../../core/node/restore_from_archive.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { ARCHIVE_ADDRESS } from "../world/archive.ts";
import { fail } from "../world/fail.ts";
import { createClock, createScheduler, type Machine } from "../world/host.ts";
import { scanLog } from "../world/log_reads.ts";
import { SeededRandom } from "../world/random.ts";
import { SIM_COMPRESSION } from "../world/storage_options.ts";
import type { Trace } from "../world/trace.ts";
import type { CapturePeriod } from "./model/atomicity.ts";
import type { ClusterModel } from "./model/cluster_model.ts";
import type { LogModel } from "./model/log_model.ts";
import { NodeWorld } from "./node_world.ts";
import { hasTransactions, type NodeSimOptions } from "./options.ts";
import { DATA_DIRECTORY, type SimNode } from "./sim_node.ts";
import { openS3Client } from "./sim_s3.ts";
import { checkRestoredTransactions } from "./transaction_checks.ts";

const RETRY_MS = 3_000;
const AGE_MAX_MS = 8_000;
const START_MAX_MS = 10_000;

/** A completed restore. Its times are those of the simulator. */
interface Restored {
  readonly disk: MemoryDisk;
  readonly bucket: MemoryBucket;
  readonly requestedMs: number;
  /** The time up to which the restore reported to be complete. */
  readonly reportedMs: number;
}

/** Restores the cluster once, and checks the result. */
export class RestoreDrill {
  readonly #world: NodeWorld;
  readonly #options: NodeSimOptions;
  readonly #machine: Machine;
  #restored: Restored | undefined;

  constructor(world: NodeWorld, options: NodeSimOptions) {
    const { events } = world;
    this.#world = world;
    this.#options = options;
    this.#machine = {
      name: "operator",
      random: new SeededRandom(options.seed ^ 0xd211),
      nowMs: () => Math.floor(events.nowMs),
      wallOffsetMs: () => 0,
      after: (delayMs, callback) => void events.after(delayMs, callback),
      block: () => {},
      send: () => {},
    };
  }

  /** Schedules the restore, which is repeated during the faults until it succeeds. */
  start(delayMs = this.#options.restoreAtMs): void {
    const world = this.#world;
    if (delayMs === Infinity) return;
    world.events.after(delayMs, () => {
      if (!world.isSafetyPhase) return;
      this.#restore().catch((error) => {
        if (!isProglogError(error)) return world.reportViolation(error);
        world.recordEvent("restore_failed", error.message);
        this.start(RETRY_MS);
      });
    });
  }

  /** Starts an agent on the restored directory, if there is one, and checks its logs. */
  async check(model: ClusterModel, trace: Trace): Promise<void> {
    const restored = this.#restored;
    if (restored === undefined) return;
    const { nowMs } = this.#world.events;
    const world = await startSoleNode(this.#options, {
      trace,
      nowMs,
      restored,
    });
    const [node] = world.nodes.values();
    if (hasTransactions(this.#options)) {
      await checkRestoredTransactions(model.transactions, world, {
        name: "the restored node",
        period: this.#period,
        sharedLogs: model.liveLogs,
      });
      this.#world.countEvent("transaction_restore_checked");
    }
    await world.runChecks(model.logs.map((log) => this.#checkLog(log, node)));
    this.#world.countEvent("restore_checked");
  }

  /** The period within which the restored state was current. */
  get #period(): CapturePeriod {
    const { requestedMs, reportedMs } = this.#restored!;
    const { clockSkew, safetyMs } = this.#options;
    // Exemption: an entry has the time of its leader's clock.
    const errorMs = clockSkew * safetyMs + 1;
    return { fromMs: reportedMs - errorMs, toMs: requestedMs + errorMs };
  }

  async #restore(): Promise<void> {
    const machine = this.#machine;
    const { random } = machine;
    const [clock, scheduler] = [createClock(machine), createScheduler(machine)];
    const [clusterId = ""] =
      this.#world.archive.bucket.keys().at(-1)?.split("/") ??
        ["none"];
    const startMs = clock.wallMs() - machine.nowMs();
    const requestedMs = Math.max(0, machine.nowMs() - random.below(AGE_MAX_MS));
    const disk = new MemoryDisk();
    const bucket = new MemoryBucket({ scheduler, random });
    const { timeMs } = await restoreFromArchive({
      disk,
      clock,
      scheduler,
      random,
    }, {
      store: openS3Client(this.#world.archive, machine),
      clusterId,
      target: {
        kind: "time",
        toMs: startMs + requestedMs,
        nowMs: clock.wallMs(),
      },
      address: ARCHIVE_ADDRESS,
      compression: SIM_COMPRESSION,
      destination: bucket.open(),
      directory: DATA_DIRECTORY,
    });
    const reportedMs = timeMs - startMs;
    this.#world.recordEvent("restore", `to ${requestedMs}: ${reportedMs}`);
    this.#restored = { disk, bucket, requestedMs, reportedMs };
  }

  async #checkLog(model: LogModel, { disk, replica }: SimNode): Promise<void> {
    const { requestedMs, reportedMs } = this.#restored!;
    const period = this.#period;
    const log = replica!.findLog(model.name);
    if (log === undefined && model.deletion !== "none") return;
    const values = new Set<string>();
    if (log !== undefined) {
      await scanLog(
        { disk, log },
        {
          onRecord: (record) => {
            model.recordRead(record, "the restored node");
            values.add(record.value);
          },
        },
      );
      model.checkStart(log.lowestOffset, "the restored node");
    }
    for (const { values: [value], sentMs, acknowledgedMs } of model.writes) {
      if (values.has(value)) {
        if (sentMs <= period.toMs) continue;
        fail(`Restore: ${value} was sent after ${requestedMs}, at ${sentMs}`);
      }
      const isDue = acknowledgedMs! < period.fromMs &&
        model.history.findOffset(value)! >= (log?.lowestOffset ?? 0);
      if (isDue) fail(`Restore: the state at ${reportedMs} lacks ${value}`);
    }
  }
}

/**
 * Starts a cluster of one node without faults, and waits until the node leads. It is
 * empty unless `restored` is given.
 */
export async function startSoleNode(
  options: NodeSimOptions,
  { trace, nowMs, restored }: {
    readonly trace: Trace;
    readonly nowMs: number;
    readonly restored?: Restored;
  },
): Promise<NodeWorld> {
  const world = new NodeWorld({ ...options, machineCount: 1 }, trace);
  const [node] = world.nodes.values();
  world.isSafetyPhase = false;
  // The clock advances only to events, and must continue that of the original cluster.
  world.events.after(nowMs, () => {});
  while (await world.step(nowMs));
  world.archive.stopFaults();
  if (restored !== undefined) {
    for (const [key, bytes] of restored.bucket.objects) {
      world.archive.bucket.objects.set(key, bytes);
    }
    node.disk = restored.disk;
    world.startOverrides.set(node.name, { bootstrapExpect: undefined });
  }
  world.events.after(0, () => world.hosts.get(node.name)!.start());
  const endMs = world.events.nowMs + START_MAX_MS;
  while (!node.replica?.isLeader && await world.step(endMs));
  if (node.replica?.isLeader) return world;
  throw world.violation ?? fail("Restore: the agent does not lead");
}
