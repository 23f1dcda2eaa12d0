/** Describes a waiting Kafka client for the agent's log, `status` and the console. */
import { quoteName } from "../names.ts";

/** The fields of the message KafkaWait, which admin.proto documents. */
export interface KafkaWait {
  readonly clientId: string;
  readonly subject: string;
  readonly host: string;
  readonly topic: string;
  readonly transactionalId: string;
  readonly needsDefaults: boolean;
}

/** Returns a sentence that names the client and the cause of its wait. */
export function describeWait(wait: KafkaWait): string {
  const { clientId, subject, host, topic, transactionalId } = wait;
  const origin = subject === "" ? host : `${quoteName(subject)} at ${host}`;
  const cause = transactionalId === ""
    ? `the missing topic "${topic}"`
    : `the open transaction ${quoteName(transactionalId)} in topic "${topic}"`;
  return `Kafka client ${quoteName(clientId)} (${origin}) waits for ${cause}`;
}

/** Returns the actions that end a wait. `restoreCommand` names the backup, if it is known. */
export function getWaitRemedy(
  { topic, transactionalId, needsDefaults }: KafkaWait,
  restoreCommand = "proglog backup restore URL",
): string {
  if (transactionalId === "") {
    const restore =
      `If it was deleted by mistake, run \`${restoreCommand} --topic ${topic}\``;
    const create =
      `${restore}. If it is new, run \`proglog topics create ${topic}\``;
    return needsDefaults
      ? `${create}, or start the agents with --kafka-defaults to create topics on first use`
      : `${create}. With --kafka-defaults, only a client that allows automatic creation creates it`;
  }
  const inspect = "See `proglog cluster transactions`";
  return needsDefaults
    ? `${inspect}, or start the agents with --kafka-defaults to serve open transactions to read_uncommitted consumers`
    : `${inspect}. A read_committed consumer waits even with --kafka-defaults`;
}
