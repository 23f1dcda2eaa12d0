/** Chooses the data directory of a container from its mounts. */
import { join } from "node:path";

/** The data directory that the image sets. Its parent is always a volume. */
export const IMAGE_DATA_DIRECTORY = "/var/lib/proglog/data";
/** The paths at which users of Kafka's images mount volumes. The image has each. */
export const KAFKA_MOUNT_POINTS: readonly string[] =
  "/var/lib/kafka/data /var/lib/kafka /bitnami/kafka/data /bitnami/kafka /bitnami /kafka /tmp/kraft-combined-logs /tmp/kafka-logs /var/lib/redpanda/data /var/lib/redpanda"
    .split(" ");

/**
 * Returns the directory that already has a node's data, or else "proglog" in the volume
 * that was mounted for Kafka, or else the image's. `mountInfo` is /proc/self/mountinfo.
 */
export function chooseVolume(
  logDirectories: readonly string[],
  mountInfo: string,
  exists: (path: string) => boolean,
): { readonly directory: string; readonly warnings: readonly string[] } {
  const mounts = mountInfo.split("\n").filter((line) => !/ - tmpfs /.test(line))
    .map((line) => line.split(" "))
    .map(([, , , source = "", path = "/"]) => ({ source, path }));
  const paths = mounts.map(({ path }) => path);
  const volumes = [
    ...logDirectories.flatMap((directory) =>
      paths.filter((path) => `${directory}/`.startsWith(`${path}/`))
        .sort((a, b) => b.length - a.length)
    ),
    ...KAFKA_MOUNT_POINTS.filter((path) => paths.includes(path)),
  ];
  const candidates = volumes.map((volume) => join(volume, "proglog"))
    .concat(IMAGE_DATA_DIRECTORY);
  const directory = candidates.find(exists) ?? candidates[0]!;
  const warnings = [];
  const own = mounts.find(({ path }) => path.startsWith("/var/lib/proglog"));
  // Container runtimes name an anonymous volume with 64 hex digits.
  const isNamed = own !== undefined && !/[0-9a-f]{64}/.test(own.source);
  if (directory === IMAGE_DATA_DIRECTORY && !isNamed) {
    warnings.push(
      `the data in ${directory} is in no named volume, and is lost with the container: mount one at /var/lib/proglog`,
    );
  }
  const kafkaDirectory = [...logDirectories, ...KAFKA_MOUNT_POINTS]
    .find((path) => exists(join(path, "meta.properties")));
  if (kafkaDirectory !== undefined) {
    warnings.push(
      `this node neither serves nor changes Kafka's data in ${kafkaDirectory}: to move it, run Kafka on it and use \`proglog copy --from kafka://HOST:PORT\``,
    );
  }
  return { directory, warnings };
}
