/** Tests the path from the two Kafka address options to listeners and gossip tags. */
import assert from "node:assert/strict";
import { planRestarts } from "../../../cli/commands/invite/addresses.ts";
import {
  formatKafkaAddresses,
  parseKafkaAddresses,
} from "../../../cli/options/kafka_addresses.ts";
import { formatEndpoint } from "../../../core/address.ts";
import {
  findListenerAddress,
  toListenerTags,
} from "../../../core/membership/kafka_tags.ts";
import { resolveKafkaListeners } from "../../../net/agent/kafka_listeners.ts";

function parse(text?: string) {
  if (text === undefined) return undefined;
  const parsed = parseKafkaAddresses(text);
  if (!parsed.ok) throw new Error(parsed.message);
  return parsed.value;
}

function resolve(bound: string, advertised?: string, standard = "ssl") {
  return resolveKafkaListeners({
    rpcAddress: { host: "10.0.0.1", port: 8400 },
    advertiseRpcAddress: { host: "log1", port: 8400 },
    kafkaAddress: parse(bound),
    advertiseKafkaAddress: parse(advertised),
  }, standard);
}

function toTags(...options: Parameters<typeof resolve>) {
  const others = { rpc_addr: "log1:8400" };
  return Object.assign(
    {},
    ...resolve(...options).map((listener) => toListenerTags(listener, others)),
  );
}

Deno.test("a single address yields only the released tag", () => {
  for (
    const [bound, advertised, expected] of [
      ["0.0.0.0:9092", undefined, "log1:9092"],
      ["[::]:9092", undefined, "log1:9092"],
      ["10.0.0.1:9092", undefined, "log1:9092"],
      [":9092", undefined, "127.0.0.1:9092"],
      ["[fd00::1]:9092", undefined, "[fd00::1]:9092"],
      ["0.0.0.0:9092", "my_broker:0", "my_broker:9092"],
      ["SSL://0.0.0.0:9092", "[fd00::2]:443", "[fd00::2]:443"],
    ]
  ) {
    assert.deepEqual(toTags(bound, advertised), { kafka_addr: expected });
  }
  assert.deepEqual(toTags(":9092", undefined, "plaintext"), {
    kafka_addr: "127.0.0.1:9092",
  });
});

Deno.test("the released tag names only a listener with the protocol ssl", () => {
  assert.deepEqual(toTags("plaintext://0.0.0.0:1, sasl_ssl://0.0.0.0:2"), {
    "kafka.plaintext": "plaintext://:1",
    "kafka.sasl_ssl": "sasl_ssl://:2",
  });
  assert.deepEqual(
    toTags("ssl=plaintext://0.0.0.0:1,A=0.0.0.0:2,b=0.0.0.0:3", "B=lb:443"),
    {
      kafka_addr: "log1:2",
      "kafka.ssl": "plaintext://:1",
      "kafka.a": "ssl://:2",
      "kafka.b": "ssl://lb:443",
    },
  );
  assert.equal(toTags("a=0.0.0.0:1,0.0.0.0:2", "lb:3").kafka_addr, "lb:3");
});

Deno.test("findListenerAddress() matches names and protocols", () => {
  for (
    const [own, other, expected] of [
      ["a=plaintext://:1", "b=:2,a=plaintext://0.0.0.0:3", "log1:3"],
      ["a=plaintext://:1", "a=sasl_plaintext://:2", undefined],
      ["plaintext://:1", ":2", undefined],
      [":1", "plaintext://:2", undefined],
      [":1", "ssl=plaintext://:2", undefined],
      [":1", "a=:2", "127.0.0.1:2"],
      ["a=:1", ":2", "127.0.0.1:2"],
      ["a=:1", "b=:2", undefined],
      ["a=:1,:3", ":2", undefined],
    ]
  ) {
    const tags = { rpc_addr: "log1:8400", ...toTags(other) };
    const address = findListenerAddress(tags, resolve(own)[0]);
    assert.equal(
      address && formatEndpoint(address),
      expected,
      `${own} ${other}`,
    );
  }
});

Deno.test("invalid listeners are rejected with their cause", () => {
  for (
    const [options, message] of [
      [["tcp://:1"], /"tcp:\/\/:1".*PROTOCOL is ssl, /],
      [["constructor://:1"], /Invalid listener/],
      [["a b=:1"], /NAME has letters/],
      [["a=host"], /Invalid address "host"/],
      [[":1,"], /Invalid address ""/],
      [[":1,:2"], /Two Kafka listeners are named "ssl"/],
      [["a=:1,A=plaintext://:2"], /Two Kafka listeners are named "a"/],
      [["a=:1,b=0.0.0.0:1"], /"a" and "b" both use port 1\b/],
      [["a=:1", "b=host:1"], /Cannot advertise host:1 for "b".*\(a\)/],
      [["a=:1", "a=host:1,a=host:2"], /host:2 for "a".*at most once/],
      [["a=:1,b=:2", "host:1"], /write NAME=HOST:PORT/],
      [["plaintext://0.0.0.0:1", undefined, "plaintext"], /not a loopback/],
      [["sasl_plaintext://:1", undefined, "plaintext"], /--insecure.*logins/],
      [["ssl://:1", undefined, "plaintext"], /--insecure.*certificates/],
    ]
  ) {
    assert.throws(() => resolve(...options), message);
  }
  assert.equal(resolve("a=:0,b=:0,c=10.0.0.2:1,d=10.0.0.3:1").length, 4);
});

Deno.test("formatKafkaAddresses() reverses parseKafkaAddresses()", () => {
  const text = "[::]:1,a=plaintext://host:2,sasl_ssl://host:3,b=host:4";
  assert.equal(formatKafkaAddresses(parse(text)), text);
});

Deno.test("planRestarts() does not replace a list of listeners", () => {
  const plan = (hasKafkaList: boolean) => {
    const [gossip, rpc] = [1, 2].map((port) => ({ host: "10.0.0.1", port }));
    const kafka = { host: "127.0.0.1", port: 3 };
    const nodes = [{
      name: "a",
      isAlive: true,
      gossip,
      rpc,
      kafka,
      hasKafkaList,
    }];
    return planRestarts({ nodes, connection: {} }, { destinations: [] }).steps;
  };
  assert.match(plan(false)[0].command, /--kafka-addr '?0.0.0.0:3/);
  assert.deepEqual(plan(true), []);
});
