/** Mutants of the pack worker, and of the throttle on appends. */
import type { Mutant } from "./mutant.ts";

const WORKER_TEST = "tests/core/replica/packs/pack_worker_test.ts";
const INTAKE_TEST = "tests/core/replica/packs/intake_controller_test.ts";
const CONTROLLER = "packs/intake_controller.ts";

function mutant(
  name: string,
  killer: string,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  return {
    name,
    edits: [{ file: `core/replica/${file}`, find, replace }],
    killers: [{ kind: "test", file: killer }],
  };
}

export const WORKER_MUTANTS: readonly Mutant[] = [
  mutant("failed_job_does_not_wait_for_its_upload", WORKER_TEST, [
    "packs/worker/job_host.ts",
    "await Promise.allSettled(this.#stores);",
    "",
  ]),
  mutant("job_waits_only_for_its_last_pack", WORKER_TEST, [
    "packs/worker/job_context.ts",
    "for (const { done } of this.#stores) await done;",
    "await this.#stores.at(-1)?.done;",
  ]),
  mutant("exit_of_the_worker_completes_its_job", WORKER_TEST, [
    "packs/worker/pack_worker.ts",
    "this.#job?.reject(error);",
    "this.#job?.resolve();",
  ]),
  mutant("throttle_ignores_followers", INTAKE_TEST, [
    CONTROLLER,
    "pressures.set(id, packs.pressure);",
    "",
  ]),
  mutant("throttle_outlasts_progress", INTAKE_TEST, [
    CONTROLLER,
    "getThrottleLimits(options).stallTimeoutMs",
    "Infinity",
  ]),
  mutant("throttle_outlasts_failures", INTAKE_TEST, [
    CONTROLLER,
    "task.failure?.isPersistent === true",
    "false",
  ]),
  mutant("throttle_delays_commands", INTAKE_TEST, [
    "proposals/proposals.ts",
    "this.#queue.promote(NO_LOG)",
    "false",
  ]),
  mutant("appends_outrun_the_backup", INTAKE_TEST, [
    "archive/leader_tasks.ts",
    "!shouldExtend() && ",
    "",
  ]),
];
