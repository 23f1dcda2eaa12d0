/** Tests the conclusion of a copy from Kafka. */
import assert from "node:assert/strict";
import { createCopiedGroups } from "../../../../../cli/commands/copy/kafka/groups.ts";
import {
  formatProgress,
  insertTopic,
  judge,
} from "../../../../../cli/commands/copy/kafka/report.ts";
import { openTranscript } from "../../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("judge() names the topics that are written or have an open transaction", () => {
  const partitions = [["done", 5, 5], ["written", 9, 9], ["held", 5, 9]].map(
    ([topic, stableOffset, endOffset]) => ({
      topic,
      ends: { stableOffset, endOffset },
      verdict: { nextOffset: 5 },
    }),
  );
  const { event, text } = judge({
    topics: [],
    busyTopics: ["done"],
    activeTopics: [],
    partitions,
    groups: createCopiedGroups(),
  }, {
    problems: [],
  });
  assert.equal(event, "caught_up");
  assertText("a copy of topics that are still written", text);
});

Deno.test("judge() does not blame the producers for a copy that has not finished", () => {
  const partitions = [{
    topic: "a",
    nextOffset: 5,
    goalOffset: 9,
    ends: { endOffset: 9 },
  }];
  const copy = {
    topics: [{ name: "a", partitions }],
    busyTopics: [],
    partitions,
    groups: createCopiedGroups(),
  };
  assert.match(
    judge(copy, { problems: [] }).text,
    /has not finished the topic a\./,
  );
});

Deno.test("judge() does not blame the producers of a topic in which it has seen no write", () => {
  const judgeWith = (activeTopics) =>
    judge(
      {
        topics: [],
        busyTopics: ["idle", "busy"],
        activeTopics,
        partitions: [],
        groups: createCopiedGroups(),
      },
      { problems: [] },
    );
  assert.match(judgeWith(["busy"]).text, / in busy \(not quiet yet\)$/);
  assert.match(judgeWith([]).text, /until a run has watched the source/);
  assert.deepEqual(judgeWith([]).pendingTopics, ["idle", "busy"]);
});

Deno.test("insertTopic() puts a name with a leading dash after the options", () => {
  const message =
    "`proglog topics create TOPIC-own --partitions 2`, `proglog topics delete TOPIC`, `proglog topics delete OUTPUT --dry-run`";
  assert.equal(
    insertTopic(message, "-a"),
    "`proglog topics create --partitions 2 -- -a-own`, `proglog topics delete -- -a`, `proglog topics delete OUTPUT --dry-run`",
  );
  assert.equal(insertTopic(message, "a"), message.replaceAll("TOPIC", "a"));
});

Deno.test("formatProgress() counts the offsets that the run will copy", () => {
  const ends = { startOffset: 10, stableOffset: 50 };
  const format = (follow, isSettled = false) =>
    formatProgress({
      partitions: [{ nextOffset: 4, goalOffset: 20, ends }],
      copiedBytes: 0,
      isSettled,
      options: { follow },
    });
  assert.match(format(false), /; 10 offsets are left/);
  assert.match(format(true), /; 40 offsets are left/);
  assert.equal(format(true, true), undefined);
});
