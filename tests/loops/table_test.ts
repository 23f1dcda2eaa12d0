/**
 * Runs each form of each long-running loop under each condition, in virtual time.
 * At the small size, a loop's conditions alternate between its forms.
 */
import { IS_FULL_SIZE } from "../support/scale.ts";
import { CONDITIONS } from "./conditions.ts";
import { Cell } from "./support/cell.ts";
import { loadLoops } from "./support/rows.ts";
import { FORMS } from "./support/types.ts";

for (const [row, loop] of (await loadLoops()).entries()) {
  const forms = FORMS.filter((form) => !loop.exemptions?.[form]);
  for (const form of FORMS) {
    for (const [column, condition] of CONDITIONS.entries()) {
      const { name, findExemption, run, ...cluster } = condition;
      const title = `${loop.name}, ${form}, ${name}`;
      const exemption = loop.exemptions?.[form] ?? loop.exemptions?.[name] ??
        findExemption?.(loop);
      if (exemption) console.log(`${title} does not apply: ${exemption}`);
      else if (IS_FULL_SIZE || form === forms[(row + column) % forms.length]) {
        Deno.test(title, () => Cell.use({ loop, form, ...cluster }, run));
      }
    }
  }
}
