/**
 * Runs each form of each long-running loop under each condition, in virtual time.
 * At the small size, a loop's conditions alternate between its forms, and a loop
 * that is not a worker of a queue runs under every other condition.
 */
import { IS_FULL_SIZE } from "../support/scale.ts";
import { CONDITIONS } from "./conditions.ts";
import { Cell } from "./support/cell.ts";
import { loadLoops } from "./support/rows.ts";
import { type Form, FORMS, type Loop } from "./support/types.ts";

for (const [row, loop] of (await loadLoops()).entries()) {
  for (const form of FORMS) {
    for (const [column, condition] of CONDITIONS.entries()) {
      const { name, findExemption, run, ...cluster } = condition;
      const title = `${loop.name}, ${form}, ${name}`;
      const exemption = loop.exemptions?.[form] ?? loop.exemptions?.[name] ??
        findExemption?.(loop);
      if (exemption) console.log(`${title} does not apply: ${exemption}`);
      else if (IS_FULL_SIZE || form === sampleForm(loop, row + column)) {
        Deno.test(title, () => Cell.use({ loop, form, ...cluster }, run));
      }
    }
  }
}

/** Returns the form that the small size runs on a diagonal of the table, if any. */
function sampleForm(loop: Loop, diagonal: number): Form | undefined {
  const forms = FORMS.filter((form) => !loop.exemptions?.[form]);
  const stride = loop.lease === "queue" ? 1 : 2;
  if (diagonal % stride !== 0) return undefined;
  return forms[diagonal / stride % forms.length];
}
