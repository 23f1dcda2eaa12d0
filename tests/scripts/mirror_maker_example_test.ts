/** Tests that examples/kafka/mm2.properties overrides the defaults that change data. */
import assert from "node:assert/strict";

const FILE = new URL("../../examples/kafka/mm2.properties", import.meta.url);
const SETTINGS = new Map(
  Deno.readTextFileSync(FILE).matchAll(/^([^#\s]+) = (.*)$/gm)
    .map(([, key, value]) => [key, value.replaceAll("\\\\", "\\")]),
);

/** Returns the names that a setting matches. It is a list of regular expressions. */
function listMatches(key: string, names: readonly string[]): string[] {
  const patterns = SETTINGS.get(key) ?? assert.fail(`${key} has its default`);
  const pattern = new RegExp(`^(${patterns.split(/, */).join("|")})$`);
  return names.filter((name) => pattern.test(name));
}

Deno.test("mm2.properties copies no aborted records", () => {
  assert.equal(
    SETTINGS.get("kafka.consumer.isolation.level"),
    "read_committed",
  );
});

Deno.test("mm2.properties copies the groups of Connect sinks", () => {
  const groups = ["billing", "connect-warehouse", "console-consumer-7"];
  assert.deepEqual(listMatches("groups.exclude", groups), [
    "console-consumer-7",
  ]);
});

Deno.test("mm2.properties copies the timestamp type, but no setting that rejects old records", () => {
  const copied = [
    "message.timestamp.type",
    "max.message.bytes",
    "retention.ms",
  ];
  const excluded = [
    "leader.replication.throttled.replicas",
    "message.timestamp.before.max.ms",
    "message.timestamp.difference.max.ms",
  ];
  assert.deepEqual(
    listMatches("config.properties.exclude", [...copied, ...excluded]),
    excluded,
  );
});

Deno.test("mm2.properties copies records of 8 MiB", () => {
  const bytesMax = Number(SETTINGS.get("proglog.producer.max.request.size"));
  assert.ok(bytesMax > 8 * 1024 * 1024, `${bytesMax}`);
});
