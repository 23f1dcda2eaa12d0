/**
 * The ways in which the Kafka modules of Testcontainers start a broker. Each module runs a
 * shell that waits for a script, learns the published port, copies the script into the
 * container, and waits for a line of the log. These are models of the modules: they have
 * the same steps, and only the variables that affect a node.
 */

/** A module's container, and the steps that follow its start. */
export interface StartSequence {
  /** The container, as a service of a Compose file. */
  readonly service: Record<string, unknown>;
  /** The container's port that the module publishes. */
  readonly port: number;
  /** Returns the script for the published address. */
  script(address: string): { path: string; text: string; mode: number };
  readonly readyPattern: RegExp;
}

const SCRIPT = "/tmp/start.sh";
const CONFLUENT = "/etc/confluent/docker";
const FORMAT_STORAGE = [
  `sed -i /ZOOKEEPER/d ${CONFLUENT}/configure`,
  `echo 'kafka-storage format -t "$(kafka-storage random-uuid)"' >> ${CONFLUENT}/configure`,
];
const START_ZOOKEEPER = [
  // The working directory is not writable, which must not end the script.
  "echo clientPort=2181 > zookeeper.properties",
  "zookeeper-server-start zookeeper.properties &",
  "export KAFKA_ZOOKEEPER_CONNECT=localhost:2181",
];
const EMPTY_ENSURE = `echo > ${CONFLUENT}/ensure`;
const CONFIGURE_AND_LAUNCH = [
  `. ${CONFLUENT}/bash-config`,
  `${CONFLUENT}/configure`,
  `${CONFLUENT}/launch`,
];

/** Returns the variables of a broker whose published listener is on `port`. */
function zooKeeperVariables(port: number): Record<string, string> {
  return {
    KAFKA_BROKER_ID: "1",
    KAFKA_LISTENERS: `PLAINTEXT://0.0.0.0:${port},BROKER://0.0.0.0:9095`,
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP:
      "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
  };
}

/** Like `zooKeeperVariables`, for a broker that is also the controller. */
function kraftVariables(port: number): Record<string, string> {
  const variables = zooKeeperVariables(port);
  return {
    ...variables,
    KAFKA_LISTENERS: `${variables.KAFKA_LISTENERS},CONTROLLER://0.0.0.0:9094`,
    KAFKA_PROCESS_ROLES: "broker,controller",
    KAFKA_CONTROLLER_LISTENER_NAMES: "CONTROLLER",
    KAFKA_CONTROLLER_QUORUM_VOTERS: "1@localhost:9094",
  };
}

/** Returns a shell command that runs `command` once the script exists. */
function afterScript(command: string): string {
  return `until [ -f ${SCRIPT} ]; do sleep 0.1; done; ${command}`;
}

/** Returns a script that sets the advertised listeners and runs `lines`. */
function scriptOf(
  lines: readonly string[],
  { mode = 0o755, host = "kafka" } = {},
): StartSequence["script"] {
  return (address) => {
    const listeners = `PLAINTEXT://${address},BROKER://${host}:9095`;
    const advertise = `export KAFKA_ADVERTISED_LISTENERS=${listeners}`;
    const text = ["#!/bin/bash", advertise, ...lines].join("\n");
    return { path: SCRIPT, text, mode };
  };
}

/** The start sequences, by module. */
export const START_SEQUENCES: Readonly<Record<string, StartSequence>> = {
  "Java, KafkaContainer": {
    service: {
      environment: kraftVariables(9092),
      command: ["sh", "-c", afterScript(SCRIPT)],
    },
    port: 9092,
    script: scriptOf(["/etc/kafka/docker/run"]),
    readyPattern: /Transitioning from RECOVERY to RUNNING/,
  },
  "Node, with a tag of 8.0.0": {
    service: {
      environment: kraftVariables(9093),
      entrypoint: ["sh"],
      command: ["-c", afterScript(SCRIPT)],
    },
    port: 9093,
    script: scriptOf([`${CONFLUENT}/run`]),
    // The module waits for the image's health check or for the port.
    readyPattern: /serving Kafka clients/,
  },
  "Go": {
    service: {
      environment: kraftVariables(9093),
      entrypoint: ["sh"],
      command: ["-c", afterScript(`bash ${SCRIPT}`)],
    },
    port: 9093,
    script: scriptOf([
      ...FORMAT_STORAGE,
      EMPTY_ENSURE,
      ...CONFIGURE_AND_LAUNCH,
    ]),
    readyPattern: /Transitioning from RECOVERY to RUNNING/,
  },
  "Python, with ZooKeeper": {
    service: {
      environment: zooKeeperVariables(9093),
      command: ["sh", "-c", afterScript(`sh ${SCRIPT}`)],
    },
    port: 9093,
    script: scriptOf([...START_ZOOKEEPER, ...CONFIGURE_AND_LAUNCH], {
      mode: 0o644,
      host: "$(hostname -i)",
    }),
    readyPattern: /\[KafkaServer id=\d+\] started/,
  },
};
