/** Builds the application of docs/work_queues.md. */
import assert from "node:assert/strict";
import { START_AGENT, Transcript } from "../../support/transcript.ts";

const OPTIONS = {
  before: START_AGENT,
  // The worker reports its results in the background.
  eventually: /^(node status|proglog queues$)/,
};

/** Makes the remaining calls of an application, on a queue that a worker has created. */
const OTHER_CALLS = `
  import { createClient } from "@proglog/client";
  import { open } from "./jobs.mjs";
  const mailer = open({ tokenFile: "mailer.token" });
  await mailer.status("none");
  mailer.work(() => Promise.reject(new Error("down")));
  const client = createClient({ tokenFile: "shop.token" });
  const queue = client.queue("mail", { attemptsMax: 1, runningMax: 2 });
  await queue.waitFor(await queue.add(1, { id: "a" })).catch(() => {});
  await queue.pause();
  console.log(await queue.retry("a"), await queue.cancel("a"));
  await queue.resume();
  await queue.schedule("s", { everyMs: 60_000 });
  console.log((await queue.schedules()).length, await queue.unschedule("s"));
  await Promise.all([mailer.close(), client.close()]);
`;

Deno.test("docs/work_queues.md: the mail service works with the documented grants", () =>
  Transcript.use("docs/work_queues.md", OPTIONS, async (transcript) => {
    const example = new URL("../../../examples/jobs.mjs", import.meta.url);
    assert.equal(
      transcript.block("jobs.mjs").code.trim(),
      Deno.readTextFileSync(example).trim(),
    );
    await transcript.run("setup");
    Deno.writeTextFileSync(`${transcript.home}/other.mjs`, OTHER_CALLS);
    assert.equal(
      await transcript.type("node other.mjs"),
      "true true\n1 true\n",
    );
    await transcript.type("proglog topics delete mail mail.dead --yes");
    await transcript.runUntil("clean-up");
    // The programs act as their users, although root's certificate is at hand.
    await transcript.type("cp mailer.token shop.token");
    for (const program of ["add.mjs order-4 ben@example.net", "nightly.mjs"]) {
      assert.match(
        await transcript.type(`! node ${program}`),
        /mailer.* not permitted/,
      );
    }
    await transcript.type("kill %2");
    await transcript.runRest();
    assert.doesNotMatch(
      await transcript.type("proglog topics"),
      /mail/,
    );
  }));
