/**
 * The HTTP routes that are not gRPC methods. The permissions are those of
 * docs/clients.md, docs/recipes.md and docs/concepts.md.
 */
import {
  GENERATION,
  type Operation,
  row,
  TEXT,
  withAnswer,
  withKey,
} from "./operation.ts";
import { allOf, canSee, has } from "./permissions.ts";
import { http } from "./requests.ts";

function streamOperations(): Operation[] {
  const [url, newUrl] = ["/v1/stream/orders", "/v1/stream/orders-new"];
  const message = { ...TEXT, body: "new" };
  const create = has("create", "orders-new");
  const produce = has("produce", "orders");
  return [
    row(
      http("PUT", newUrl, TEXT),
      create,
      "leader",
    ),
    row(
      http("PUT", newUrl, message),
      allOf(create, has("produce", "orders-new"), has("consume", "orders-new")),
      "leader",
      { variant: "with a body" },
    ),
    row(http("POST", url, message), produce, "leader"),
    row(http("POST", url, { "stream-closed": "true" }), produce, "leader", {
      variant: "that closes the stream",
    }),
    row(http("HEAD", url), has("consume", "orders"), "leader", {
      mayAllow: canSee("orders"),
    }),
    ...[
      "offset=-1",
      "offset=now",
      "offset=-1&live=long-poll",
      "offset=-1&live=sse",
    ]
      .map((query) =>
        row(
          http("GET", `${url}?${query}`),
          has("consume", "orders"),
          "leader",
          {
            variant: `with ${query}`,
          },
        )
      ),
    row(http("GET", newUrl), has("consume", "orders-new"), "leader", {
      variant: "of a missing stream",
      status: "HTTP 404",
    }),
    row(http("DELETE", url), has("admin", "orders"), "leader"),
  ];
}

function answerOperations(): Operation[] {
  const name = "orders-answer";
  const url = `/v1/stream/${name}:answer`;
  const query = `generation=${GENERATION}`;
  const consume = has("consume", name);
  const setup = withAnswer;
  return [
    row(
      http("PUT", `${url}?${query}&writer-timeout-ms=0`),
      allOf(has("create", name), canSee(name)),
      "leader",
    ),
    row(
      http("POST", `${url}?${query}`, { body: "new" }),
      has("produce", name),
      "leader",
      { setup },
    ),
    row(http("GET", url), consume, "leader", { setup }),
    row(http("GET", `${url}?offset=0`), consume, "leader", {
      variant: "with an offset",
      setup,
    }),
    row(http("DELETE", url), allOf(consume, has("admin", name)), "leader", {
      mayAllow: has("admin", name),
      setup,
    }),
  ];
}

function keyOperations(): Operation[] {
  const url = "/v1/key/orders-keys?key=k";
  const consume = has("consume", "orders-keys");
  const setup = withKey;
  return ["GET", "HEAD"].flatMap((method) => [
    row(http(method, url), consume, "leader", { setup }),
    row(http(method, `${url}&consistency=local`), consume, "any node", {
      variant: "with consistency local",
      setup,
    }),
  ]);
}

export const HTTP_OPERATIONS: readonly Operation[] = [
  ...streamOperations(),
  ...answerOperations(),
  ...keyOperations(),
];
