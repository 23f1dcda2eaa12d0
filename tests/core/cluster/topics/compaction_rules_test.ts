/** Tests that replicas enforce the rules of compacted logs in the order of the Raft log. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import { LOGS, QUEUES } from "../../../../core/cluster/section_tags.ts";
import { createSections } from "../../../support/sections.ts";

function setLabel(label, value) {
  const change = { labels: new Map([[label, value]]) };
  const bytes = encodeLogCommand({ kind: "alter", id: DEFAULT_LOG_ID, change });
  return { section: LOGS, bytes };
}

const COMPACT = setLabel("proglog.compact", "on");
const STREAM = setLabel("stream.type", "text/plain");
const QUEUE = {
  section: QUEUES,
  bytes: encodeQueueCommand({
    kind: "open",
    logId: DEFAULT_LOG_ID,
    name: "q",
    offset: 0,
    createdBy: "",
  }),
};

/** Applies commands, and returns whether each one succeeded. */
function applyAll(commands) {
  const sections = createSections();
  return commands.map((command, index) =>
    sections.apply(commandEntry(index + 1, command))?.ok
  );
}

Deno.test("Sections.apply() rejects the second of two commands that conflict over compaction", () => {
  const conflicts = [
    [COMPACT, QUEUE],
    [QUEUE, COMPACT],
    [COMPACT, STREAM],
    [STREAM, COMPACT],
    [COMPACT, setLabel("proglog.compact", "")],
  ];
  for (const commands of conflicts) {
    assert.deepEqual(applyAll(commands), [true, false]);
  }
});
