/** Tests compressed and base64-encoded requests in Connect and gRPC-Web. */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { frameMessage } from "../../../../net/protocol/grpc/framing.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const base64 = (part: Uint8Array) => part.toBase64();
const PRODUCE = '{"record":{"value":"aGVsbG8="}}';
/** The protobuf encoding of `record { value: "hello" }`. */
const PRODUCE_BYTES = Uint8Array.of(10, 7, 10, 5, ...bytes("hello"));

/** Decodes a concatenation of padded base64 chunks. */
function decodeChunks(text: string): Uint8Array {
  const parts = text.match(/[^=]+={0,2}/g) ?? [];
  return concatBytes(parts.map((part) => Uint8Array.fromBase64(part)));
}

Deno.test("compressed and text-encoded HTTP calls", async (t) => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_encodings_" });
  const options = agentOptions(directory, { kind: "insecure" });
  const post = async (
    address: string,
    method: string,
    headers: Record<string, string>,
    body: BodyInit,
  ) => {
    const url = `http://${address}/log.v1.Log/${method}`;
    const response = await fetch(url, { method: "POST", headers, body });
    const { status, headers: head } = response;
    return { status, head, text: await response.text() };
  };
  try {
    await withAgent(options, async ({ address }) => {
      await t.step(
        "a unary request may use gzip, and an unknown encoding gets the list of supported ones",
        async () => {
          const type = { "content-type": "application/json" };
          const encodedAs = (coding: string) => ({
            ...type,
            "content-encoding": coding,
          });
          const body = gzipSync(PRODUCE);
          const good = await post(address, "Produce", encodedAs("gzip"), body);
          assert.deepEqual(
            [good.status, JSON.parse(good.text).offset],
            [200, "0"],
          );
          const bad = await post(address, "Produce", encodedAs("br"), body);
          assert.equal(bad.status, 501);
          assert.equal(JSON.parse(bad.text).code, "unimplemented");
          assert.match(JSON.parse(bad.text).message, /gzip, deflate/);
          assert.equal(bad.head.get("accept-encoding"), "gzip, deflate");
        },
      );

      await t.step(
        "the same holds for the messages of a stream, whose decompressed size is limited",
        async () => {
          const encodedAs = (coding: string) => ({
            "content-type": "application/connect+json",
            "connect-content-encoding": coding,
          });
          const message = gzipSync('{"atEnd":"AT_END_STOP"}');
          const body = frameMessage(message, "compressed") as BodyInit;
          const good = await post(
            address,
            "ConsumeStream",
            encodedAs("gzip"),
            body,
          );
          assert.match(good.text, /"value":"aGVsbG8="/);
          const bad = await post(
            address,
            "ConsumeStream",
            encodedAs("br"),
            body,
          );
          assert.match(bad.text, /"code":"unimplemented"/);
          const accepted = bad.head.get("connect-accept-encoding");
          assert.equal(accepted, "gzip, deflate");
          const bomb = gzipSync(new Uint8Array(8 * 1024 * 1024));
          const grows = frameMessage(bomb, "compressed") as BodyInit;
          const large = await post(
            address,
            "ConsumeStream",
            encodedAs("gzip"),
            grows,
          );
          assert.match(large.text, /"code":"resource_exhausted"/);
        },
      );

      await t.step(
        "gRPC-Web text accepts separately padded chunks",
        async () => {
          const headers = { "content-type": "application/grpc-web-text" };
          const framed = frameMessage(PRODUCE_BYTES);
          const body = base64(framed.subarray(0, 4)) +
            base64(framed.subarray(4));
          const produced = await post(address, "Produce", headers, body);
          assert.equal(
            produced.head.get("content-type"),
            headers["content-type"],
          );
          const response = decodeChunks(produced.text);
          assert.deepEqual([...response.subarray(0, 7)], [0, 0, 0, 0, 2, 8, 1]);
          assert.match(
            new TextDecoder().decode(response),
            /grpc-status: 0\r\n$/,
          );
          const request = base64(frameMessage(Uint8Array.of(12 * 8, 1)));
          const read = await post(address, "ConsumeStream", headers, request);
          const all = new TextDecoder().decode(decodeChunks(read.text));
          assert.equal(all.split("hello").length - 1, 2);
          const wrong = await post(address, "Produce", headers, "no base64!");
          assert.match(
            new TextDecoder().decode(decodeChunks(wrong.text)),
            /grpc-status: 3\r\n/,
          );
        },
      );
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
