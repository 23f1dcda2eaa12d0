/**
 * Table-driven tests of header field validation. Each name starts with its
 * section of RFC 9113.
 */
import { PROTOCOL_ERROR } from "../../../../net/protocol/http2/mod.ts";
import { REQUEST_HEAD } from "./support/pair.ts";
import {
  ACCEPTED,
  request,
  requestWith,
  type Rule,
  streamError,
  testServerRules,
  without,
} from "./support/rules.ts";

const MESSAGE_RULES: readonly Rule[] = [
  ...[":method", ":scheme", ":path"].map((name) => ({
    name: `8.3.1 a request without ${name}`,
    input: [requestWith(without(name))],
    verdict: streamError(1, PROTOCOL_ERROR),
  })),
  ...[":method", ":scheme", ":path", ":authority"].map((name) => ({
    name: `8.3 a request with ${name} twice`,
    input: [
      requestWith([
        ...REQUEST_HEAD.filter((field) => field[0] === name),
        ...REQUEST_HEAD,
      ]),
    ],
    verdict: streamError(1, PROTOCOL_ERROR),
  })),
  ...[
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
  ].map((name) => ({
    name: `8.2.2 the field ${name}`,
    input: [request([name, "x"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  })),
  {
    name: "8.3 a pseudo-header after a regular field",
    input: [requestWith([...without(":path"), [":path", "/"]])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3 an unknown pseudo-header",
    input: [requestWith([[":proto", "x"], ...REQUEST_HEAD])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3 a response pseudo-header in a request",
    input: [requestWith([[":status", "200"], ...REQUEST_HEAD])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3.1 an empty :path",
    input: [requestWith([[":path", ""], ...without(":path")])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.3.1 a :path without a slash",
    input: [requestWith([[":path", "log"], ...without(":path")])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.5 CONNECT with a :path",
    input: [
      requestWith([
        [":method", "CONNECT"],
        [":path", "/"],
        [":authority", "a:1"],
      ]),
    ],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.5 CONNECT",
    input: [requestWith([[":method", "CONNECT"], [":authority", "a:1"]])],
    verdict: ACCEPTED,
  },
  {
    name: "8.2.1 an upper-case name",
    input: [request(["X-Trace", "1"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.2.1 an empty name",
    input: [request(["", "1"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.2.1 a name with a space",
    input: [request(["a b", "1"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.2.1 a value with a line feed",
    input: [request(["a", "b\nc"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.2.1 a value with a leading space",
    input: [request(["a", " b"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.2.2 te other than trailers",
    input: [request(["te", "gzip"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.1.1 a non-numeric content-length",
    input: [request(["content-length", "1x"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
  {
    name: "8.1.1 two different content-lengths",
    input: [request(["content-length", "0"], ["content-length", "1"])],
    verdict: streamError(1, PROTOCOL_ERROR),
  },
];

testServerRules(MESSAGE_RULES);
