/** Tests the choice of a container's data directory. */
import assert from "node:assert/strict";
import {
  chooseVolume,
  IMAGE_DATA_DIRECTORY,
  KAFKA_MOUNT_POINTS,
} from "../../../../../cli/commands/agent/container/volumes.ts";

const mount = (path, { name = "data", type = "ext4" } = {}) =>
  `9 8 8:1 /volumes/${name}/_data ${path} rw - ${type} /dev/sda1 rw\n`;
const BASE = mount("/", { type: "overlay" }) +
  mount("/var/lib/proglog", { name: "ab".repeat(32) });

const choose = (mounts, { logDirectories = [], files = [] } = {}) =>
  chooseVolume(logDirectories, mounts, (path) => files.includes(path));

Deno.test("chooseVolume() uses the volume that was mounted for Kafka", () => {
  for (
    const [path, logDirectories] of [
      ["/bitnami", []],
      ["/var/lib/redpanda", []],
      ["/var/lib/kafka/data", [
        "/tmp/logs",
      ]],
      ["/data", ["/data/logs"]],
    ]
  ) {
    assert.deepEqual(
      choose(BASE + mount("/data/log") + mount(path), { logDirectories }),
      { directory: `${path}/proglog`, warnings: [] },
    );
  }
});

Deno.test("chooseVolume() warns unless the image's volume has a name", () => {
  const mounts = BASE + mount("/tmp", { type: "tmpfs" });
  const { directory, warnings } = choose(mounts, {
    logDirectories: ["/tmp/logs"],
  });
  assert.equal(directory, IMAGE_DATA_DIRECTORY);
  assert.match(warnings.join(), /no named volume/);
  assert.deepEqual(choose(mount("/var/lib/proglog")).warnings, []);
});

Deno.test("chooseVolume() keeps existing data when a volume is added", () => {
  const { directory } = choose(BASE + mount("/kafka"), {
    files: [IMAGE_DATA_DIRECTORY],
  });
  assert.equal(directory, IMAGE_DATA_DIRECTORY);
});

Deno.test("chooseVolume() reports Kafka's own data", () => {
  const { warnings } = choose(BASE + mount("/bitnami"), {
    files: ["/bitnami/kafka/data/meta.properties"],
  });
  assert.match(warnings.join(), /Kafka's data in \/bitnami\/kafka\/data/);
});

Deno.test("the Dockerfile has the paths that chooseVolume() assumes", () => {
  const words = Deno.readTextFileSync(
    new URL("../../../../../deploy/docker/Dockerfile", import.meta.url),
  ).split(/[\s=]+/);
  assert.deepEqual(
    [IMAGE_DATA_DIRECTORY, ...KAFKA_MOUNT_POINTS].filter((path) =>
      !words.includes(path)
    ),
    [],
  );
});
