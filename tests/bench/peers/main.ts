// deno-lint-ignore-file no-console
/**
 * Compares proglog with Redis, NATS and etcd, whose servers must be on the
 * PATH: `deno task bench:peers [--quick] [--out FILE] [--compare OLD.json]`.
 */
import { describeMachine, Recorder } from "../results.ts";
import { compareSideBySide } from "./side_by_side.ts";

const isQuick = Deno.args.includes("--quick");
const recorder = new Recorder(Deno.args);
console.log(describeMachine());
await compareSideBySide({
  recorder,
  runs: isQuick ? 1 : 3,
  scale: isQuick ? 0.25 : 1,
});
recorder.printChanges();
