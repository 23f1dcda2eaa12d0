/**
 * Decides which client libraries may be redirected to a follower without having asked
 * for it. They must return to the leader if that follower fails, rejects a fetch or
 * cannot be reached. These do not:
 *
 * - Java before 3.4 stays for five minutes after an error (KAFKA-14379).
 * - franz-go keeps dialing a follower that has stopped, for 30 minutes.
 * - Sarama keeps dialing a follower that it cannot reach, for ten minutes or more.
 * - KafkaJS sends no leader epoch, without which no follower serves a fetch.
 */
import type { KafkaCall } from "../route.ts";
import { isLibrdkafka } from "./librdkafka.ts";

/** The first version of Fetch whose response can redirect. */
const REDIRECT_VERSION_MIN = 11;
/** The version of Fetch that Java has sent since 3.5, and librdkafka since 2.5. */
const RECOVERING_VERSION_MIN = 15;

/**
 * Reports whether the sender of a fetch recovers from a bad redirect. A client that
 * skips the handshake is none of the known libraries, and is held to the protocol.
 */
export function recoversFromRedirects(
  { connection, apiVersion }: KafkaCall,
): boolean {
  if (connection.handshakeVersion === undefined) {
    return apiVersion >= REDIRECT_VERSION_MIN;
  }
  return apiVersion >= RECOVERING_VERSION_MIN &&
    (connection.softwareName === "apache-kafka-java" ||
      isLibrdkafka(connection));
}
