/** The life cycle that the workloads of all protocols share. */
import type { ClientMachine } from "../client_machine.ts";
import type { ClusterModel } from "../model/cluster_model.ts";

/** The machine on which a workload runs, and the model that checks it. */
export interface WorkloadContext {
  readonly machine: ClientMachine;
  readonly model: ClusterModel;
}

/** A client that sends requests during the faults, and must succeed after them. */
export interface Workload {
  readonly name: string;
  /** Maximum delay between two steps during the faults. */
  readonly pauseMaxMs: number;
  /**
   * Sends some requests and checks their responses. It is repeated after the faults
   * until it resolves to true, which means that no work is left.
   */
  step(): Promise<boolean>;
  /** Releases the workload's connections. */
  close?(): unknown;
}

const RETRY_MS = 200;

/** Runs workloads, and tracks those that have not finished. */
export class WorkloadRunner {
  readonly #unfinished = new Set<Workload>();
  readonly #finalPhase = Promise.withResolvers<void>();

  /** The name of a workload that has not finished, if any. */
  get unfinishedName(): string | undefined {
    return this.#unfinished.values().next().value?.name;
  }

  /** Runs a workload until the safety phase ends, and again after `finish`. */
  start(machine: ClientMachine, workload: Workload): void {
    this.#unfinished.add(workload);
    machine.run(async () => {
      await machine.pause(workload.pauseMaxMs);
      while (machine.world.isSafetyPhase) {
        await workload.step();
        await machine.pause(workload.pauseMaxMs);
      }
      await this.#finalPhase.promise;
      while (!await workload.step()) await machine.pause(RETRY_MS);
      await workload.close?.();
      this.#unfinished.delete(workload);
    });
  }

  /** Makes all workloads complete their work. */
  finish(): void {
    this.#finalPhase.resolve();
  }
}
