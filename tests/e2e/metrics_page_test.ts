/** Checks docs/reference/metrics.md against the metrics of a real agent. */
import { checkPage } from "../../scripts/gen/reference.ts";

Deno.test("docs/reference/metrics.md is current", () =>
  checkPage("metrics.md"));
