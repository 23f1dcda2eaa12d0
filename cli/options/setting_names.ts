/**
 * The names of the options, of any command, that the environment or a config file
 * may set. One config file serves all commands, and this list lets a command check
 * it without loading the others. A test compares the list with their declarations.
 */
export const SETTING_NAMES: ReadonlySet<string> = new Set(
  `addr as token-file context tls-cert-file tls-key-file tls-ca-file insecure
  timeout cluster-id otlp-endpoint json config-file key header delay file
  key-separator delimiter log batch json-input json-base64 offset since until
  consistency allow-missed-deletions follow count raw format table cursor ack-every exec exec-batch
  from to port listen read-only login behind-proxy proxy-hops
  queue workers by-key max-attempts retry-after
  job-timeout lease requeue dry-run yes before watch dir events base-port
  log-level kafka-defaults data-dir node-name bind-addr rpc-port rpc-addr
  advertise-addr advertise-rpc-addr http-addr kafka-addr advertise-kafka-addr
  kafka-partitions kafka-config kafka-offload console-addr
  transaction-timeout-max transactional-id-expiry
  group-expiry kafka-session-lifetime kafka-rack join start-join-addrs
  join-timeout bootstrap bootstrap-expect feature-level-pin left-grace
  failed-reap election-timeout force-election-after acl-model-file
  acl-policy-file server-tls-cert-file server-tls-key-file server-tls-ca-file
  peer-tls-cert-file peer-tls-key-file peer-tls-ca-file gossip-key-file
  tokens-file access-max-age cors-origin fsync segment-bytes-max
  segment-age-max retention-bytes retention-age local-bytes memory-budget
  pack-cache scrub-rate auto-create message-bytes-max record-bytes-max
  s3-credentials s3-encryption s3-kms-key archive-timeout limit disk-free-min
  audit-file trace-percent log-format validity-days host force interval end
  size in-flight duration records rate deep values wait live expires
  schema-registry schema-registry-login-file schema-registry-ca-file`
    .split(/\s+/),
);
