/** Builds the application of docs/jobs.md. */
import assert from "node:assert/strict";
import { START_AGENT, Transcript } from "../../support/transcript.ts";

const OPTIONS = {
  before: START_AGENT,
  // The worker reports its results in the background.
  eventually: /^(\S+ node status|proglog queues$)/,
};

/** Makes the remaining calls of an application, on a queue that a worker has created. */
const OTHER_CALLS = `
  import { createClient } from "@proglog/client";
  const mailer = createClient({ tokenFile: "mailer.token" });
  await mailer.queue("mail").get("none");
  mailer.queue("mail").work(() => Promise.reject(new Error("down")));
  const client = createClient({ tokenFile: "shop.token" });
  const queue = client.queue("mail", { attemptsMax: 1, runningMax: 2 });
  await queue.waitFor(await queue.add(1, { id: "a" })).catch(() => {});
  await queue.pause();
  console.log(await queue.retry("a"), await queue.cancel("a"));
  await queue.resume();
  await queue.schedule("s", { everyMs: 60_000 });
  await queue.runSchedule("s");
  console.log((await queue.schedules()).length, await queue.unschedule("s"));
  await Promise.all([mailer.close(), client.close()]);
`;

Deno.test("docs/jobs.md: the mail service works with the documented grants", () =>
  Transcript.use("docs/jobs.md", OPTIONS, async (transcript) => {
    await transcript.run("setup");
    Deno.writeTextFileSync(`${transcript.home}/other.mjs`, OTHER_CALLS);
    assert.equal(
      await transcript.type("node other.mjs"),
      "true true\n1 true\n",
    );
    await transcript.type("proglog topics delete mail mail.dead --yes");
    await transcript.runUntil("clean-up");
    // The programs act as their users, although root's certificate is at hand.
    for (
      const program of [
        "add.mjs order-4 ben@example.net",
        "later.mjs 2099-03-01",
      ]
    ) {
      assert.match(
        await transcript.type(`! TOKEN=mailer.token node ${program}`),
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
