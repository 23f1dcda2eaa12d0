/** Runs each form of each long-running loop under each condition, in virtual time. */
import { CONDITIONS } from "./conditions.ts";
import { Cell } from "./support/cell.ts";
import { loadLoops } from "./support/rows.ts";
import { FORMS } from "./support/types.ts";

for (const loop of await loadLoops()) {
  for (const form of FORMS) {
    for (const { name, findExemption, run, ...cluster } of CONDITIONS) {
      const title = `${loop.name}, ${form}, ${name}`;
      const exemption = loop.exemptions?.[form] ?? loop.exemptions?.[name] ??
        findExemption?.(loop);
      if (exemption) console.log(`${title} does not apply: ${exemption}`);
      else Deno.test(title, () => Cell.use({ loop, form, ...cluster }, run));
    }
  }
}
