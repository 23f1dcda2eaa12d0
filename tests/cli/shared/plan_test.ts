/** Tests of the confirmation prompt of destructive commands. */
import assert from "node:assert/strict";
import { Command } from "commander";
import { addClientOptions } from "../../../cli/options/options.ts";
import { addPlanOptions, askFirst } from "../../../cli/shared/plan.ts";
import type { Plan } from "../../../net/client/mod.ts";

const NOTHING: Plan = {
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
const RECORDS = { ...NOTHING, records: 3_000_000, bytes: 1.2e9 };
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
async function asked(
  { plan = RECORDS, answer = "y", args = [], isThere = true }: {
    readonly plan?: Plan;
    readonly answer?: string;
    readonly args?: readonly string[];
    readonly isThere?: boolean;
  },
): Promise<string> {
  const command = addPlanOptions(addClientOptions(new Command("delete")));
  command.parse(["--insecure", ...args], { from: "user" });
  let question = "none";
  const ask = (text: string) => {
    question = text;
    return Promise.resolve(answer === "end of input" ? undefined : answer);
  };
  try {
    await askFirst(command, () => Promise.resolve(plan), { isThere, ask });
    return question;
  } catch (error) {
    assert.ok(error instanceof Error);
    return error.message;
  }
}

Deno.test("askFirst() shows the plan, and cancels unless the user confirms", async () => {
  assert.equal(
    await asked({}),
    "would delete log payments\nwould delete 3,000,000 records, about 1.2 GB\nDelete log payments? [y/N] ",
  );
  for (const answer of ["", "n", "nyes", "end of input"]) {
    assert.equal(await asked({ answer }), "Nothing was changed", answer);
  }
});

Deno.test("askFirst() does not prompt in a script, with --yes, --json or --dry-run, or if nothing is lost", async () => {
  const back = { ...NOTHING, cursors: [CURSOR], cursorCount: 1 };
  const rows = [
    { isThere: false },
    { args: ["--yes"] },
    { args: ["--json"] },
    { args: ["--dry-run"] },
    { plan: NOTHING },
    { plan: back },
  ];
  for (const row of rows) {
    assert.equal(await asked({ ...row, answer: "n" }), "none");
  }
  const forgotten = { ...CURSOR, repeated: 0 };
  const plan = { ...NOTHING, cursors: [forgotten], cursorCount: 1 };
  assert.match(await asked({ plan }), /billing/);
});
