/**
 * Proxies the page's calls to the cluster, unchanged and with the visitor's
 * credentials.
 */
import { ProglogError } from "../../core/errors.ts";
import type { MethodHandler, Methods } from "../../net/protocol/grpc/types.ts";
import type { HttpHead } from "../../net/protocol/http/types.ts";
import { Log } from "../../net/rpc/gen/log/v1/log_pb.ts";
import { Access } from "../../net/rpc/gen/proglog/v1/access_pb.ts";
import { Admin } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Consumers } from "../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Groups } from "../../net/rpc/gen/proglog/v1/groups_pb.ts";
import {
  DescribeLogRequestSchema,
  Logs,
} from "../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { TopicRecords } from "../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { Topics } from "../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { Transactions } from "../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { JsonCodec } from "../../net/rpc/json_codec.ts";
import {
  create,
  fromBinary,
  methodPath,
  toBinary,
} from "../../net/rpc/protobuf.ts";
import type { Entrance } from "./entrance.ts";

/** The header with which the page directs a call to a specific node. */
const NODE_HEADER = "proglog-node";
/** The header in which `withSession` passes the session to a method. */
const SESSION_HEADER = "proglog-session";
/** Matches the methods that only read, and are therefore safe to retry. */
const READ_METHOD_PATTERN =
  /\/(Get|List|Describe|Members|Consume|Fetch|Explain)\w*$/;
const DESCRIBE_PATH = methodPath(Logs.method.describe);
/** The methods that a read-only console allows. */
const READ_ONLY_METHODS: ReadonlySet<string> = new Set([
  methodPath(Log.method.getServers),
  methodPath(Log.method.consumeStream),
  methodPath(Admin.method.getStatus),
  methodPath(Admin.method.getRates),
  methodPath(Access.method.list),
  methodPath(Access.method.explain),
  methodPath(Logs.method.list),
  DESCRIBE_PATH,
  methodPath(Consumers.method.listCursors),
  methodPath(Queues.method.listQueues),
  methodPath(Queues.method.listJobs),
  methodPath(Queues.method.getJob),
  methodPath(Queues.method.listSchedules),
  methodPath(Topics.method.list),
  methodPath(Topics.method.describe),
  methodPath(TopicRecords.method.fetch),
  methodPath(Groups.method.list),
  methodPath(Groups.method.describe),
  methodPath(Transactions.method.listTransactions),
]);

/** The methods that only the console's own routes may call, because those throttle logins. */
const SESSION_METHODS: ReadonlySet<string> = new Set([
  methodPath(Access.method.logIn),
  methodPath(Access.method.logOut),
]);

/** Returns a request whose call runs with a session, whatever headers the visitor has sent. */
export function withSession(head: HttpHead, session: string): HttpHead {
  const others = head.headers.filter(([name]) => name !== SESSION_HEADER);
  return { ...head, headers: [...others, [SESSION_HEADER, session]] };
}

/**
 * Returns the handlers of a read-only console. They proxy the methods in
 * `READ_ONLY_METHODS` and reject all others.
 */
export function createReadOnlyMethods(
  entrance: Pick<Entrance, "useClients">,
): Methods {
  const methods = createProxyMethods(entrance);
  return new Map([...methods].map(([path, method]) => {
    if (!READ_ONLY_METHODS.has(path)) return [path, REJECTING_HANDLER];
    if (path !== DESCRIBE_PATH || method.kind !== "unary") {
      return [path, method];
    }
    const handle: typeof method.handle = (message, call) =>
      method.handle(clearUseFlag(message), call);
    return [path, { ...method, handle }];
  }));
}

const REJECTING_HANDLER: MethodHandler = {
  kind: "unary",
  handle: () => {
    throw new ProglogError(
      "permission_denied",
      "Cannot change the cluster here: this console is read-only",
    );
  },
};

/**
 * Re-encodes a Describe request with only the log name. This drops its `use`
 * field, which would reset the timer of a log that expires when idle.
 */
function clearUseFlag(message: Uint8Array): Uint8Array {
  const { name } = fromBinary(DescribeLogRequestSchema, message);
  const request = create(DescribeLogRequestSchema, { name });
  return toBinary(DescribeLogRequestSchema, request);
}

/** Returns a proxy for every unary and server-streaming method. */
export function createProxyMethods(
  entrance: Pick<Entrance, "useClients">,
): Methods {
  const methods = new Map<string, MethodHandler>();
  for (const { path, kind } of new JsonCodec().methods()) {
    if (SESSION_METHODS.has(path)) continue;
    if (kind === "unary") methods.set(path, proxyUnary(entrance, path));
    if (kind === "server_streaming") {
      methods.set(path, proxyStream(entrance, path));
    }
  }
  return methods;
}

function proxyUnary(
  entrance: Pick<Entrance, "useClients">,
  path: string,
): MethodHandler {
  const isRepeatable = READ_METHOD_PATTERN.test(path) ? "yes" : "no";
  return {
    kind: "unary",
    handle: (message, { metadata }) =>
      entrance.useClients(
        metadata.get(SESSION_HEADER) ?? "",
        async (clients) => {
          const address = metadata.get(NODE_HEADER);
          const client = address === undefined
            ? clients.client
            : await clients.getNodeClient(address);
          return await client.proxyUnary(path, message, { isRepeatable });
        },
      ),
  };
}

function proxyStream(
  entrance: Pick<Entrance, "useClients">,
  path: string,
): MethodHandler {
  return {
    kind: "server_stream",
    handle: (message, sink, { metadata, signal }) =>
      entrance.useClients(
        metadata.get(SESSION_HEADER) ?? "",
        async ({ client }) => {
          for await (
            const response of client.proxyStream(path, message, signal)
          ) {
            if (!sink.send(response)) await sink.drained();
          }
        },
      ),
  };
}
