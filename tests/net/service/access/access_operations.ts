/** The methods of the service Access. The permissions are those of docs/reference/access.md. */
import { Access } from "../../../../net/rpc/gen/proglog/v1/access_pb.ts";
import { type Operation, row } from "./operation.ts";
import { AUTHENTICATED, CLUSTER_ADMIN, NO_CLIENT } from "./permissions.ts";
import { rpc } from "./requests.ts";

const { list, change, explain, recover } = Access.method;
const query = { resource: { kind: "log", name: "orders" }, action: "consume" };
const changes = [{ operation: "put", entry: { kind: "role", name: "staff" } }];
const credential = { kind: "token", hash: "0".repeat(64) };
const own = { variant: "for the caller" };

export const ACCESS_OPERATIONS: readonly Operation[] = [
  row(rpc(list), CLUSTER_ADMIN, "leader"),
  row(rpc(list, { subject: "alice" }), AUTHENTICATED, "leader", own),
  row(rpc(explain, { ...query, subject: "bob" }), CLUSTER_ADMIN, "leader"),
  row(rpc(explain, query), AUTHENTICATED, "leader", own),
  row(rpc(change, { changes }), CLUSTER_ADMIN, "leader"),
  row(rpc(change, { changes, dryRun: true }), CLUSTER_ADMIN, "leader", {
    variant: "as a dry run",
  }),
  row(rpc(recover, { subject: "alice", credential }), NO_CLIENT, "leader"),
];

/** The routes that depend on a credential instead of a permission. See sessions_test.ts. */
export const SESSION_ROUTES: readonly string[] = [
  "/proglog.v1.Access/LogIn",
  "/proglog.v1.Access/LogOut",
];
