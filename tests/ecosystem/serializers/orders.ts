/**
 * The JSON of the values that confluent.py and go/main.go construct with the types of
 * their languages. It follows docs/reference/schemas.md.
 */

/** A value as JSON text, and the name of its Protobuf message. */
export interface Order {
  readonly json: string;
  readonly message?: string;
}

const AVRO_ORDER = {
  id: "4611686018427387905",
  token: "123e4567-e89b-42d3-a456-426614174000",
  customer: { full_name: "Zoë 🛒", email: "zoe@example.com" },
  total: "-1234567890123456789012.30",
  placed: "2026-03-04T05:06:07.123456Z",
  due: "1969-12-31",
  slot: "23:59:59.999",
  state: "PAID",
  coupon: "SPRING",
  counts: { a: -1 },
  signature: "AP/+",
  items: [{ sku: "x", weight: 0.1 }],
};

const AVRO: readonly Order[] = [
  AVRO_ORDER,
  {
    ...AVRO_ORDER,
    id: 7,
    customer: { full_name: "", email: null },
    coupon: 15,
  },
  { ...AVRO_ORDER, coupon: null, counts: {}, items: [] },
].map((value) => ({ json: JSON.stringify(value) }));

const PROTOBUF: readonly Order[] = ([
  ["shop.Order", {
    id: "4611686018427387905",
    customer: { full_name: "Zoë 🛒", email: "" },
    total: "-1234567890123456789012.30",
    fee: { currency_code: "EUR", units: "2", nanos: 500_000_000 },
    placed: "2026-03-04T05:06:07.123456Z",
    wait: "-1.000000005s",
    serial: "18446744073709551615",
    extra: { tags: ["gift", 1.5, null, true] },
    detail: {
      "@type": "type.googleapis.com/shop.people.Customer",
      full_name: "Bo",
    },
    state: "PAID",
    percent: -15,
    signature: "AP/+",
    counts: { a: -1 },
    items: [{ sku: "x", weight: 0.1 }],
  }],
  ["shop.Order", { id: "0", state: 7, signature: "", counts: {}, items: [] }],
  ["shop.Order.Item", { sku: "y", weight: 0 }],
  ["shop.Refund", { lines: [{ serials: [] }] }],
  ["shop.Refund.Line", { serials: ["9223372036854775808", "0"] }],
] as const).map(([message, value]) => ({
  message,
  json: JSON.stringify(value),
}));

/** The values of confluent.py in each format. */
export const PYTHON_ORDERS: Readonly<Record<string, readonly Order[]>> = {
  avro: AVRO,
  protobuf: PROTOBUF,
  json: [{
    json:
      '{"id":4611686018427387905,"customer":{"full_name":"Zoë 🛒","email":null},"weights":[0.1,2]}',
  }],
};

/**
 * The values of go/main.go in each format. They omit the message that follows a map,
 * to which generated code gives another index than .proto text does.
 */
export const GO_ORDERS: Readonly<Record<string, readonly Order[]>> = {
  avro: AVRO,
  protobuf: PROTOBUF.filter(({ message }) => message !== "shop.Order.Item"),
};
