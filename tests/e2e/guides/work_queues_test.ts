/** Builds the application of docs/work_queues.md. */
import assert from "node:assert/strict";
import { START_AGENT, Transcript } from "../../support/transcript.ts";

const OPTIONS = {
  before: START_AGENT,
  // The worker reports its results in the background.
  eventually: /^proglog (get|queues$)/,
};

Deno.test("docs/work_queues.md: the mail service works with the documented grants", () =>
  Transcript.use("docs/work_queues.md", OPTIONS, async (transcript) => {
    await transcript.runUntil("clean-up");
    await transcript.jobs.at(-1).waitForOutput("sending to sales@example.net");
    // The programs act as their users, although root's certificate is at hand.
    await transcript.type("cp mailer.token shop.token");
    assert.match(
      await transcript.type("! node enqueue.mjs order-4 ben@example.net"),
      /mailer.* not permitted/,
    );
    await transcript.type("kill %2");
    await transcript.runRest();
    assert.doesNotMatch(
      await transcript.type("proglog topics"),
      /mail|receipts/,
    );
  }));
