/**
 * Kafka producers that outlive a restore. Every epoch that a producer of the original
 * cluster received, before or after the restored point, continues on the restored node.
 */
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import { INIT_PRODUCER_ID } from "../../../net/protocol/kafka/messages/records.ts";
import {
  ADD_OFFSETS_TO_TXN,
  END_TXN,
} from "../../../net/protocol/kafka/messages/transactions.ts";
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import { ClientMachine } from "./client_machine.ts";
import type { ProducerIdentity } from "./model/transaction_model.ts";
import type { NodeWorld } from "./node_world.ts";
import { KafkaSession } from "./workloads/kafka_session.ts";
import { TRANSIENT_ERRORS } from "./workloads/transactions/kafka_producer.ts";

const RETRY_MS = 200;
const INIT_FIELDS = { transactionTimeoutMs: 60_000 };
/** The requests that open and commit a transaction, each with its version and fields. */
const TRANSACTION = [
  [ADD_OFFSETS_TO_TXN, 3, { groupId: "survivors" }],
  [END_TXN, 3, { committed: true }],
] as const;

/**
 * Fails unless every survivor is fenced, both before and after a new producer has
 * taken its transactional ID, and that successor can commit.
 */
export async function checkSurvivingProducers(
  world: NodeWorld,
  survivors: readonly ProducerIdentity[],
): Promise<void> {
  const machine = new ClientMachine(
    world,
    "survivor",
    new SeededRandom(survivors.length),
  );
  const session = new KafkaSession(machine, "root");
  const expect = async (code: number, producer, [api, version, fields]) => {
    for (;;) {
      const response = await session.request(api, version, {
        ...producer,
        ...fields,
      });
      if (response?.errorCode === code) return response;
      if (response && !TRANSIENT_ERRORS.includes(response.errorCode)) {
        fail(
          `Restore: ${api.name} of ${producer.transactionalId} (epoch ${producer.producerEpoch}) returned ${response.errorCode}, not ${code}`,
        );
      }
      await machine.pause(RETRY_MS);
    }
  };
  const { NONE, PRODUCER_FENCED } = KAFKA_ERROR;
  const init = [INIT_PRODUCER_ID, 4, INIT_FIELDS] as const;
  for (
    const [transactionalId, producers] of Map.groupBy(
      survivors,
      (it) => it.transactionalId,
    )
  ) {
    const expectFenced = async (request) => {
      for (const producer of producers) {
        await expect(PRODUCER_FENCED, producer, request);
      }
    };
    for (const request of TRANSACTION) await expectFenced(request);
    const successor = {
      transactionalId,
      ...await expect(NONE, { transactionalId }, init),
    };
    for (const request of [...TRANSACTION, init]) await expectFenced(request);
    for (const request of TRANSACTION) await expect(NONE, successor, request);
  }
  session.close();
}
