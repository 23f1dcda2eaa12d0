/**
 * The parts of @bufbuild/protobuf that handle schemas which are known only at run time.
 * They are separate from protobuf.ts, which every command loads.
 */
export {
  clone,
  create,
  createFileRegistry,
  fromBinary,
  fromJson,
  ScalarType,
} from "@bufbuild/protobuf";
export type {
  DescEnum,
  DescField,
  DescMessage,
  FileRegistry,
  JsonObject,
} from "@bufbuild/protobuf";
export { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
export {
  FeatureSet_FieldPresence as FieldPresence,
  FieldDescriptorProto_Type as FieldType,
  file_google_protobuf_any as ANY_FILE,
  file_google_protobuf_api as API_FILE,
  file_google_protobuf_descriptor as DESCRIPTOR_FILE,
  file_google_protobuf_duration as DURATION_FILE,
  file_google_protobuf_empty as EMPTY_FILE,
  file_google_protobuf_field_mask as FIELD_MASK_FILE,
  file_google_protobuf_source_context as SOURCE_CONTEXT_FILE,
  file_google_protobuf_struct as STRUCT_FILE,
  file_google_protobuf_timestamp as TIMESTAMP_FILE,
  file_google_protobuf_type as TYPE_FILE,
  file_google_protobuf_wrappers as WRAPPERS_FILE,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from "@bufbuild/protobuf/wkt";
export type {
  DescriptorProto,
  FieldDescriptorProto,
  FileDescriptorProto,
} from "@bufbuild/protobuf/wkt";
