/** Tests which client libraries a busy leader may redirect. */
import assert from "node:assert/strict";
import { recoversFromRedirects } from "../../../../../net/gateway/kafka/workarounds/redirects.ts";

Deno.test("recoversFromRedirects() admits only the clients that return to the leader", () => {
  // The software name, the versions of ApiVersions and Fetch, and the result.
  const rows = {
    "Java 3.5": ["apache-kafka-java", 3, 15, true],
    "Java 3.3": ["apache-kafka-java", 3, 13, false],
    "Java 2.3": ["", 2, 11, false],
    "librdkafka 2.5": ["confluent-kafka-python", 3, 16, true],
    "librdkafka 2.1": ["librdkafka", 3, 11, false],
    "franz-go": ["kgo", 4, 17, false],
    "Sarama": ["sarama", 3, 12, false],
    "no handshake": ["", undefined, 11, true],
    "no field for a redirect": ["", undefined, 10, false],
  };
  for (const [name, row] of Object.entries(rows)) {
    const [softwareName, handshakeVersion, apiVersion, expected] = row;
    const call = { apiVersion, connection: { softwareName, handshakeVersion } };
    assert.equal(recoversFromRedirects(call), expected, name);
  }
});
