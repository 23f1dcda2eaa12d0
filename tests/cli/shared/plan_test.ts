/** Tests of the confirmation prompt of destructive commands. */
import assert from "node:assert/strict";
import { Command } from "commander";
import { addClientOptions } from "../../../cli/options/options.ts";
import { addPlanOptions, confirmPlan } from "../../../cli/shared/plan.ts";
import type { Plan } from "../../../net/client/mod.ts";

const EMPTY_PLAN: Plan = {
  change: "delete log payments",
  done: false,
  refusal: undefined,
  voters: undefined,
  records: 0,
  bytes: 0,
  cursors: [],
  cursorCount: 0,
  remarks: [],
};
const DELETE_PLAN = { ...EMPTY_PLAN, records: 3_000_000, bytes: 1.2e9 };
const CURSOR = {
  log: "payments",
  cursor: "billing",
  holder: undefined,
  fromOffset: 10,
  toOffset: 0,
  skipped: 0,
  repeated: 10,
};

/**
 * Runs the confirmation. Returns the prompt, "none" if there was none, or the
 * error message if it was declined.
 */
async function runPrompt(
  { plan = DELETE_PLAN, reply = "y", args = [], isInteractive = true }: {
    readonly plan?: Plan;
    readonly reply?: string;
    readonly args?: readonly string[];
    readonly isInteractive?: boolean;
  },
): Promise<string> {
  const command = addPlanOptions(addClientOptions(new Command("delete")));
  command.parse(["--insecure", ...args], { from: "user" });
  let question = "none";
  const prompt = (text: string) => {
    question = text;
    return Promise.resolve(reply === "end of input" ? undefined : reply);
  };
  try {
    await confirmPlan(command, () => Promise.resolve(plan), {
      isInteractive,
      prompt,
    });
    return question;
  } catch (error) {
    assert.ok(error instanceof Error);
    return error.message;
  }
}

Deno.test("confirmPlan() shows the plan, and cancels unless the user confirms", async () => {
  assert.equal(
    await runPrompt({}),
    "in the cluster at 127.0.0.1:8400:\nwould delete log payments\nwould delete 3,000,000 records, about 1.2 GB\nDelete log payments? [y/N] ",
  );
  for (const reply of ["", "n", "nyes", "end of input"]) {
    assert.equal(await runPrompt({ reply }), "Nothing was changed", reply);
  }
});

Deno.test("confirmPlan() does not prompt in a script, with --yes, --json or --dry-run, or if nothing is lost", async () => {
  const rewind = { ...EMPTY_PLAN, cursors: [CURSOR], cursorCount: 1 };
  const rows = [
    { isInteractive: false },
    { args: ["--yes"] },
    { args: ["--json"] },
    { args: ["--dry-run"] },
    { plan: EMPTY_PLAN },
    { plan: rewind },
  ];
  for (const row of rows) {
    assert.equal(await runPrompt({ ...row, reply: "n" }), "none");
  }
  const deleted = { ...CURSOR, repeated: 0 };
  const plan = { ...EMPTY_PLAN, cursors: [deleted], cursorCount: 1 };
  assert.match(await runPrompt({ plan }), /billing/);
});
