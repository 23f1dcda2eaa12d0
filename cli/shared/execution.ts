/**
 * Connects the calls of a command to the preview that the user has confirmed. A command
 * runs the same steps twice: as dry runs, whose results are kept, and then with those
 * results, so that the cluster refuses a step that would exceed its preview.
 */
import { planChangedError } from "../../core/cluster/retention/plan_scope.ts";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import {
  includeNewRecords,
  type Mode,
  type Preview,
} from "../../net/client/mod.ts";
import { findScope } from "../../net/client/plan_scope.ts";

/** One pass over the steps of a command. */
export interface Execution {
  /** Whether the steps change the cluster or are dry runs. */
  readonly mode: Mode;
  /** Makes one call of the change. `name` identifies it among the steps, as in "topic orders". */
  step<R extends Preview>(
    name: string,
    call: (mode: Mode | R) => Promise<R>,
  ): Promise<R>;
}

/** Returns an execution that acts on the current state, as with --yes or --dry-run. */
export function executeDirectly(mode: Mode): Execution {
  return { mode, step: (_, call) => call(mode) };
}

/** Returns an execution of dry runs, which adds their results to `previews`. */
export function executePreviews(previews: Map<string, Preview>): Execution {
  return {
    mode: "dry_run",
    async step(name, call) {
      const preview = await call("dry_run");
      previews.set(name, preview);
      return preview;
    },
  };
}

/**
 * Returns an execution that applies `previews`. If only new writes have made a step lose
 * more, `acceptsGrowth` decides once for all steps whether the change includes them.
 */
export function executeConfirmed(
  previews: ReadonlyMap<string, Preview>,
  acceptsGrowth: (error: ProglogError) => Promise<boolean>,
): Execution {
  let answer: Promise<boolean> | undefined;
  return {
    mode: "do",
    async step<R extends Preview>(
      name: string,
      call: (mode: Mode | R) => Promise<R>,
    ): Promise<R> {
      const preview = previews.get(name) as R | undefined;
      if (preview === undefined) {
        const plan = { change: `change ${name}` };
        throw planChangedError(
          plan,
          "target",
          "the preview did not include it",
        );
      }
      // The cluster has not planned this step, so there is nothing to hold it to.
      if (findScope(preview) === undefined) return await call("do");
      try {
        return await call(preview);
      } catch (error) {
        if (!isGrowth(error) || !await (answer ??= acceptsGrowth(error))) {
          throw error;
        }
        return await call(includeNewRecords(preview));
      }
    },
  };
}

function isGrowth(error: unknown): error is ProglogError {
  return isProglogError(error) && error.details["kind"] === "plan_changed" &&
    error.details["reason"] === "growth";
}
