/**
 * The run-time part of the generated mutants, which is preloaded into each test
 * process. It activates the mutant that `MUTANT_ID` names. At exit, it writes a
 * `ProbeReport` to the file that `MUTANT_REPORT` names.
 */
import { cpuUsage } from "node:process";

/** The observations of one test process. */
export interface ProbeReport {
  /** The sites at which a mutant would have changed the control flow. */
  readonly reachedIds: readonly string[];
  readonly cpuMs: number;
}

const activeId = Deno.env.get("MUTANT_ID");
const reportPath = Deno.env.get("MUTANT_REPORT");
const reachedIds = new Set<string>();

function isActive(id: string): boolean {
  reachedIds.add(id);
  return id === activeId;
}

/** Compares two values. An active mutant inverts the result for equal values. */
function compare<T>(id: string, left: T, operator: string, right: T): boolean {
  if (left <= right && left >= right) {
    return operator.endsWith("=") !== isActive(id);
  }
  return operator.startsWith("<") ? left < right : left > right;
}

Object.assign(globalThis, { mutantProbe: { isActive, compare } });

addEventListener("unload", () => {
  if (!reportPath) return;
  const { user, system } = cpuUsage();
  const report: ProbeReport = {
    reachedIds: [...reachedIds],
    cpuMs: (user + system) / 1_000,
  };
  Deno.writeTextFileSync(reportPath, JSON.stringify(report));
});
