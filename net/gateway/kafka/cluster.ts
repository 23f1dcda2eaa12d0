/**
 * Serves FindCoordinator and DescribeCluster. The Raft leader coordinates every group
 * and every transaction.
 */
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import {
  DESCRIBE_CLUSTER,
  FIND_COORDINATOR,
} from "../../protocol/kafka/messages/cluster.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import {
  checkDenial,
  CLUSTER,
  getAuthorizedOperations,
} from "./authorization.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

const KEY_TYPE_GROUP = 0;
const KEY_TYPE_TRANSACTION = 1;
const ENDPOINT_TYPE = { broker: 1, controller: 2 } as const;

/** The location of a coordinator, or the reason why there is none. */
type Coordinator =
  | { readonly nodeId: number; readonly host: string; readonly port: number }
  | { readonly errorCode: KafkaErrorCode; readonly errorMessage: string };

/** Returns the routes with which clients locate brokers. */
export function clusterRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(FIND_COORDINATOR, async (call, request) => {
      const coordinator = await findCoordinator(context, call, request);
      const kind = request.keyType === KEY_TYPE_GROUP ? "group" : "transaction";
      const locate = (name: string): Coordinator =>
        checkDenial(context, call, { kind, name, action: "describe" }) ??
          coordinator;
      return {
        ...(request.coordinatorKeys.length === 0 && locate(request.key)),
        coordinators: request.coordinatorKeys.map((key) => ({
          key,
          ...locate(key),
        })),
      };
    }),
    route(
      DESCRIBE_CLUSTER,
      (call, request) => describeCluster(context, call, request),
    ),
  ];
}

async function findCoordinator(
  context: KafkaContext,
  call: KafkaCall,
  { keyType }: RequestOf<typeof FIND_COORDINATOR>,
): Promise<Coordinator> {
  if (keyType !== KEY_TYPE_GROUP && keyType !== KEY_TYPE_TRANSACTION) {
    return {
      errorCode: KAFKA_ERROR.INVALID_REQUEST,
      errorMessage: `Unsupported coordinator type ${keyType}`,
    };
  }
  const { leader } = await context.viewCluster(call);
  if (leader !== undefined) {
    return { nodeId: leader.id, host: leader.host, port: leader.port };
  }
  return {
    errorCode: KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
    errorMessage: "No leader serves Kafka clients",
  };
}

async function describeCluster(
  context: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_CLUSTER>,
): Promise<ResponseOf<typeof DESCRIBE_CLUSTER>> {
  const view = await context.viewCluster(call);
  if (request.endpointType !== ENDPOINT_TYPE.broker) {
    return {
      errorCode: request.endpointType === ENDPOINT_TYPE.controller
        ? KAFKA_ERROR.MISMATCHED_ENDPOINT_TYPE
        : KAFKA_ERROR.UNSUPPORTED_ENDPOINT_TYPE,
      errorMessage:
        `Unsupported endpoint type ${request.endpointType}: every node is a broker, so use bootstrap.servers`,
    };
  }
  const running = view.brokers.map(({ id, ...rest }) => ({
    brokerId: id,
    ...rest,
  }));
  // A voter that is down advertises no address.
  const fenced = view.voterIds.filter((id) =>
    !view.brokers.some((broker) => broker.id === id)
  )
    .map((brokerId) => ({ brokerId, port: -1, isFenced: true }));
  return {
    clusterId: view.clusterId,
    controllerId: view.leader?.id,
    brokers: request.includeFencedBrokers ? [...running, ...fenced] : running,
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? getAuthorizedOperations(context, call, CLUSTER)
      : undefined,
  };
}
