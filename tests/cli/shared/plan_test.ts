/** Tests of the confirmation prompt of destructive commands. */
import assert from "node:assert/strict";
import { Command } from "commander";
import { addClientOptions } from "../../../cli/options/options.ts";
import { addPlanOptions, confirmPlan } from "../../../cli/shared/plan.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Plan } from "../../../net/client/mod.ts";
import { MAIL, produce, withJobsLog } from "../../support/queue_fixture.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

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
 * kind of the error if the change was not confirmed.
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
    assert.ok(isProglogError(error, "cancelled"));
    return `${error.details.kind}`;
  }
}

Deno.test("confirmPlan() shows the plan, and cancels unless the user confirms", async () => {
  assertText("the question before a deletion", await runPrompt({}));
  for (const reply of ["", "n", "nyes", "end of input"]) {
    assert.equal(await runPrompt({ reply }), "not_confirmed", reply);
  }
});

Deno.test("confirmPlan() fails if a plan loses something and it cannot ask", async () => {
  for (const args of [[], ["--json"]]) {
    const result = await runPrompt({ args, isInteractive: false });
    assert.equal(result, "confirmation_required");
  }
});

Deno.test("confirmPlan() asks with --json", async () => {
  const result = await runPrompt({ args: ["--json"], reply: "n" });
  assert.equal(result, "not_confirmed");
});

Deno.test("confirmPlan() needs no answer with --yes or --dry-run, or if nothing is lost", async () => {
  const rows = [
    { args: ["--yes"] },
    { args: ["--dry-run"] },
    { plan: EMPTY_PLAN },
    { plan: toCursorPlan("move", {}) },
    { plan: toCursorPlan("move", { toOffset: 10, repeated: 0 }) },
  ];
  for (const row of rows) {
    for (const isInteractive of [true, false]) {
      const result = await runPrompt({ ...row, isInteractive, reply: "n" });
      assert.equal(result, "none");
    }
  }
});

Deno.test("confirmPlan() asks before a cursor skips records or is deleted", async () => {
  const plans = [
    toCursorPlan("move", { toOffset: 11, skipped: 1, repeated: 0 }),
    toCursorPlan("delete", { toOffset: 10, repeated: 0 }),
  ];
  for (const plan of plans) assert.match(await runPrompt({ plan }), /billing/);
});

/** Deletes a topic as a command does. Each question first appends a record, and then gets a reply. */
async function deleteBusyTopic({ client, address }, replies: string[]) {
  const command = addPlanOptions(addClientOptions(new Command("delete")));
  command.parse(["--insecure", "--addr", address], { from: "user" });
  const remove = (_, { step }) =>
    step("the topic", (mode) => client.topics.delete(MAIL.log, mode));
  const prompt = async () => {
    await produce(client, ["new"]);
    return replies.shift();
  };
  await produce(client, ["old"]);
  const prompter = { isInteractive: true, prompt };
  return await remove(client, await confirmPlan(command, remove, prompter));
}

Deno.test("confirmPlan() asks again before a change includes new records", () =>
  withJobsLog(async (running) => {
    await assert.rejects(
      deleteBusyTopic(running, ["y", "n"]),
      ({ details }) => details.kind === "plan_changed",
    );
    assert.equal((await deleteBusyTopic(running, ["y", "y"])).records, 6);
  }));

Deno.test("confirmPlan() refuses a step that its preview did not have", async () => {
  const command = addPlanOptions(addClientOptions(new Command("delete")));
  command.parse(["--insecure"], { from: "user" });
  const { step } = await confirmPlan(
    command,
    (_, { step }) => step("partition 0", () => Promise.resolve(EMPTY_PLAN)),
  );
  await assert.rejects(
    step("partition 1", () => assert.fail("the step ran")),
    ({ details }) => details.kind === "plan_changed",
  );
});

function toCursorPlan(verb: string, fields: Partial<typeof CURSOR>): Plan {
  const cursors = [{ ...CURSOR, ...fields }];
  return { ...EMPTY_PLAN, change: `${verb} a cursor`, cursors, cursorCount: 1 };
}
