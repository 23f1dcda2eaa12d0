// Tests gRPC server reflection.

import assert from "node:assert/strict";
import {
  create,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import {
  ServerReflectionRequestSchema as Request,
  ServerReflectionResponseSchema as Response,
} from "../../../../net/rpc/gen/grpc/reflection/v1/reflection_pb.ts";
import { reflectionMethods } from "../../../../net/gateway/grpc/reflection.ts";
import { makeGrpcPair } from "../../../support/grpc_pair.ts";

async function query(
  messageRequest: MessageInitShape<typeof Request>["messageRequest"],
  version = "v1",
) {
  const { client } = makeGrpcPair({
    methods: new Map(reflectionMethods(["log.v1.Log"])),
  });
  const path =
    `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`;
  const call = client.bidi(path);
  const request = create(Request, { messageRequest: messageRequest! });
  call.requests.send(toBinary(Request, request));
  call.requests.end();
  const { value } = await call.responses.next();
  return fromBinary(Response, value!).messageResponse;
}

function fileNames(response: Awaited<ReturnType<typeof query>>): string[] {
  assert.equal(response.case, "fileDescriptorResponse");
  return response.value.fileDescriptorProto.map((file) =>
    fromBinary(FileDescriptorProtoSchema, file).name
  );
}

for (const version of ["v1", "v1alpha"]) {
  Deno.test(`${version} lists the services that the server has`, async () => {
    const response = await query({ case: "listServices", value: "" }, version);
    assert.equal(response.case, "listServicesResponse");
    assert.deepEqual(response.value.service.map(({ name }) => name), [
      "grpc.reflection.v1.ServerReflection",
      "grpc.reflection.v1alpha.ServerReflection",
      "log.v1.Log",
    ]);
  });
}

for (
  const symbol of [
    "log.v1.Log",
    "log.v1.Log.Produce",
    "log.v1.Record",
    "log.v1.Record.value",
    "log.v1.AtEnd",
  ]
) {
  Deno.test(`fileContainingSymbol finds ${symbol}`, async () => {
    const response = await query({
      case: "fileContainingSymbol",
      value: symbol,
    });
    assert.deepEqual(fileNames(response), ["log/v1/log.proto"]);
  });
}

Deno.test("fileByFilename also returns the file's imports", async () => {
  const value = "google/rpc/status.proto";
  const response = await query({ case: "fileByFilename", value });
  assert.deepEqual(fileNames(response), [value, "google/protobuf/any.proto"]);
});

Deno.test("an unknown symbol gets a NOT_FOUND response within the stream", async () => {
  const response = await query({ case: "fileContainingSymbol", value: "a.B" });
  assert.equal(response.case, "errorResponse");
  assert.equal(response.value.errorCode, 5);
});
