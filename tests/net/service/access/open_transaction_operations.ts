/** The methods that list and abort open transactions. The permissions are those of docs/reference/access.md. */
import { INIT_PRODUCER_ID } from "../../../../net/protocol/kafka/messages/records.ts";
import { ADD_PARTITIONS_TO_TXN } from "../../../../net/protocol/kafka/messages/transactions.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import type { Subject } from "./cluster.ts";
import { type Operation, row, run, type Setup } from "./operation.ts";
import {
  ANY_PERMISSION,
  CLUSTER_ADMIN,
  type Requirement,
} from "./permissions.ts";
import { kafka, rpc } from "./requests.ts";

const id = "billing";

/** Returns the setup in which a subject has opened a transaction. */
function withOpenTransaction(owner: Subject): Setup {
  return async (cluster) => {
    const init = { transactionalId: id, transactionTimeoutMs: 3_600_000 };
    const producer = JSON.parse(
      await run(cluster, kafka(INIT_PRODUCER_ID, init), owner),
    );
    const add = {
      transactionalId: id,
      producerId: BigInt(producer.producerId),
      topics: [{ name: "orders", partitions: [0] }],
    };
    await run(cluster, kafka(ADD_PARTITIONS_TO_TXN, add), owner);
  };
}

function operationsOn(owner: Subject, needs: Requirement): Operation[] {
  const { listTransactions, abortTransaction } = Transactions.method;
  const setup = withOpenTransaction(owner);
  const variant = `of ${owner}`;
  return [
    row(rpc(listTransactions), needs, "leader", { setup, variant, lists: id }),
    row(rpc(abortTransaction, { id }), needs, "leader", { setup, variant }),
    row(rpc(abortTransaction, { id, dryRun: true }), needs, "leader", {
      setup,
      variant: `${variant} as a dry run`,
    }),
  ];
}

export const OPEN_TRANSACTION_OPERATIONS: readonly Operation[] = [
  ...operationsOn("alice", ANY_PERMISSION),
  ...operationsOn("bob", CLUSTER_ADMIN),
  // The relayed request itself passes the checks of its Kafka API.
  row(rpc(Transactions.method.relayProducer, { id }), ANY_PERMISSION, "leader"),
];
