/**
 * Decides which client libraries may be redirected to a follower without having asked
 * for it. They must return to the leader if that follower fails, rejects a fetch or
 * cannot be reached. Only the libraries that pass tests/interop/kafka_offload_test.ts
 * qualify, because many others do not:
 *
 * - Java before 3.4 stays for five minutes after an error (KAFKA-14379).
 * - librdkafka before 2.6.1 asks the follower for the end of a partition for five minutes.
 * - franz-go keeps dialing a follower that has stopped, for 30 minutes.
 * - Sarama keeps dialing a follower that it cannot reach, and may not name itself.
 * - KafkaJS sends no leader epoch, without which no follower serves a fetch.
 */
import type { KafkaConnection } from "../route.ts";

/** The tested libraries, by the name that they report, with the pattern of their version. */
const TESTED_VERSIONS: ReadonlyMap<string, RegExp> = new Map([
  ["apache-kafka-java", /^4\.4\./],
  // The binding reports its own version, and then that of librdkafka.
  ["confluent-kafka-python", /-rdkafka-2\.16\./],
]);

/** Reports whether a client is known to recover from a bad redirect. */
export function recoversFromRedirects(
  { softwareName, softwareVersion }: KafkaConnection,
): boolean {
  return TESTED_VERSIONS.get(softwareName)?.test(softwareVersion) ?? false;
}
