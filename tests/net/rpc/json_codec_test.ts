// Tests the conversion of JSON requests to protobuf.

import assert from "node:assert/strict";
import { fromBinary } from "@bufbuild/protobuf";
import {
  ConsumeRequestSchema,
  ProduceRequestSchema,
} from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { JsonCodec } from "../../../net/rpc/json_codec.ts";

const codec = new JsonCodec();
const read = (method: string, json: string) =>
  codec.encodeRequest(`/log.v1.Log/${method}`, new TextEncoder().encode(json));

Deno.test("encodeRequest() rejects plain text in a bytes field, and suggests the base64", () => {
  const rejected = {
    '{"record":{"value":"hello world"}}':
      /record\.value is base64.*"hello world" .*"aGVsbG8gd29ybGQ="/,
    '{"record":{"value":"hello"}}': /record\.value is base64.*aGVsbG8=/,
    '{"record":{"value":"aGk=\\n"}}': /record\.value is base64/,
    '{"records":[{"value":"aGk="},{"key":"a b"}]}': /records\.key is base64/,
    '{"record":{"headers":[{"name":"a b","value":"a b"}]}}':
      /record\.headers\.value is base64/,
    [`{"record":{"value":"${"long ".repeat(100)}"}}`]:
      /for the text "hello" write "aGVsbG8="$/,
  };
  for (const [json, error] of Object.entries(rejected)) {
    assert.throws(() => read("Produce", json), error);
  }
});

Deno.test("encodeRequest() accepts standard and URL-safe base64, with and without padding", () => {
  for (const value of ["aGk=", "aGk", "-_-_", "+/+/", ""]) {
    const request = read("Produce", JSON.stringify({ record: { value } }));
    const { record } = fromBinary(ProduceRequestSchema, request);
    assert.deepEqual(
      [...record?.value ?? []],
      [...Uint8Array.fromBase64(value.replace(/-/g, "+").replace(/_/g, "/"))],
    );
  }
});

Deno.test("encodeRequest() rejects a number that parsing would round", () => {
  const parseOffset = (json: string) =>
    fromBinary(ConsumeRequestSchema, read("Consume", json)).offset;
  assert.throws(
    () => parseOffset('{"offset": 9007199254740993}'),
    /write the number 9007199254740993 as a string: "9007199254740993"/,
  );
  assert.equal(
    parseOffset('{"offset": "9007199254740993"}'),
    9007199254740993n,
  );
  assert.equal(parseOffset('{"offset": 9007199254740992}'), 9007199254740992n);
  assert.equal(parseOffset('{"log": "12345678901234567890", "offset": 7}'), 7n);
});
