/** Installs Confluent's client for Python with its serializers, and protoc. */
import { join } from "node:path";
import { installed, pipInstall } from "./packages.ts";

const VERSION = "2.17.0";

/** The virtual environment of the client. */
export const CONFLUENT_SERIALIZERS = installed(
  `confluent-serializers-${VERSION}`,
  pipInstall(
    `'confluent-kafka[avro,protobuf,json]==${VERSION}'`,
    "fastavro==1.16.0",
    "grpcio-tools==1.86.1",
  ),
);

/** The interpreter that has the client. */
export const CONFLUENT_PYTHON = join(
  CONFLUENT_SERIALIZERS.directory,
  "bin/python",
);
