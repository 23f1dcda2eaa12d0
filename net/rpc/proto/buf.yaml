# What `deno task gen` holds our protos to. Excepted is what the service of the
# book, and names that are short, do otherwise.
version: v2
lint:
  use: [STANDARD]
  except:
    - ENUM_ZERO_VALUE_SUFFIX
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    - SERVICE_SUFFIX
  ignore: [google, grpc]
breaking:
  use: [FILE]
  # An unset consistency is linearizable, so CONSISTENCY_LOCAL has left the number 0.
  ignore_only:
    ENUM_VALUE_SAME_NAME: [log/v1/log.proto]
