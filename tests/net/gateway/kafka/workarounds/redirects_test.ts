/** Tests which client libraries a busy leader may redirect. */
import assert from "node:assert/strict";
import { recoversFromRedirects } from "../../../../../net/gateway/kafka/workarounds/redirects.ts";
import { KAFKA_VERSION } from "../../../../interop/jvm/maven.ts";

Deno.test("recoversFromRedirects() admits only the tested libraries and versions", () => {
  const rows = [
    ["apache-kafka-java", KAFKA_VERSION, true],
    ["apache-kafka-java", "3.3.2", false],
    ["apache-kafka-java", "4.40.0", false],
    ["confluent-kafka-python", "2.16.2-rdkafka-2.16.0", true],
    ["confluent-kafka-python", "2.16.2-rdkafka-2.6.0", false],
    ["librdkafka", "2.6.0", false],
    ["kgo", "4.4.0", false],
    // Sarama with SASL handshake v0 sends no ApiVersions request.
    ["", "", false],
  ];
  for (const [softwareName, softwareVersion, expected] of rows) {
    assert.equal(
      recoversFromRedirects({ softwareName, softwareVersion }),
      expected,
      `${softwareName} ${softwareVersion}`,
    );
  }
});
