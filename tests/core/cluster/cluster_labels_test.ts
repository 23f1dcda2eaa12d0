/** Tests the labels of the default log that hold state of the whole cluster. */
import assert from "node:assert/strict";
import type { Sections } from "../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { createSections } from "../../support/sections.ts";

const INTERNAL_KEYS = [
  "proglog.archive-suspicion",
  "proglog.dismissed-election",
  "proglog.feature-level-pin",
  "proglog.forced-election",
  "proglog.recovery-fence",
];

function setLabel({ logs }: Sections, key: string, value = "9") {
  const change = { labels: new Map([[key, value]]) };
  return logs.run({ kind: "alter", id: DEFAULT_LOG_ID, change }, 0).ok;
}

function listKeys({ logs }: Sections) {
  return [...logs.settings(DEFAULT_LOG_ID).labels.keys()];
}

Deno.test("the labels of the cluster do not count against the limit", () => {
  const sections = createSections();
  const keys = [...INTERNAL_KEYS, "proglog.retention-pause-all"];
  for (let n = 0; n < LOG_LABELS_MAX; n++) setLabel(sections, `copy.${n}`);
  for (const key of keys) assert.ok(setLabel(sections, key), key);
  assert.ok(setLabel(sections, "copy.0", "changed"));
  assert.ok(!setLabel(sections, "another"));
});

Deno.test("a backup omits the internal labels, and a restore keeps those of its target", () => {
  const [backup, target] = [createSections(), createSections()];
  for (const key of [...INTERNAL_KEYS, "proglog.feature-level"]) {
    for (const sections of [backup, target]) setLabel(sections, key);
  }
  setLabel(backup, "team");
  backup.retainLogs(() => true);
  assert.deepEqual(listKeys(backup), ["team"]);
  backup.features.resetLabels(target.features);
  assert.deepEqual(listKeys(backup), [...INTERNAL_KEYS, "team"]);
});
