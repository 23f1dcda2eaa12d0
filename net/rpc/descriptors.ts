/** The protobuf descriptors, which server reflection and the JSON codec use. */
import type { DescFile } from "@bufbuild/protobuf";
import { PROTO_FILES } from "./gen/files.ts";

export {
  type DescriptorProto,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
} from "@bufbuild/protobuf/wkt";

/** Returns the files of the API and the well-known files that they import. */
export function listProtoFiles(): DescFile[] {
  const imports = PROTO_FILES.flatMap((file) => file.dependencies);
  return [...new Set([...imports, ...PROTO_FILES])];
}
