// Written by scripts/gen/protos.ts; do not edit.

import type { DescFile } from "@bufbuild/protobuf";
import { file_google_rpc_error_details } from "./google/rpc/error_details_pb.ts";
import { file_google_rpc_status } from "./google/rpc/status_pb.ts";
import { file_grpc_health_v1_health } from "./grpc/health/v1/health_pb.ts";
import { file_grpc_reflection_v1_reflection } from "./grpc/reflection/v1/reflection_pb.ts";
import { file_grpc_reflection_v1alpha_reflection } from "./grpc/reflection/v1alpha/reflection_pb.ts";
import { file_log_v1_log } from "./log/v1/log_pb.ts";
import { file_proglog_v1_access } from "./proglog/v1/access_pb.ts";
import { file_proglog_v1_admin } from "./proglog/v1/admin_pb.ts";
import { file_proglog_v1_backups } from "./proglog/v1/backups_pb.ts";
import { file_proglog_v1_consumers } from "./proglog/v1/consumers_pb.ts";
import { file_proglog_v1_groups } from "./proglog/v1/groups_pb.ts";
import { file_proglog_v1_logs } from "./proglog/v1/logs_pb.ts";
import { file_proglog_v1_plan } from "./proglog/v1/plan_pb.ts";
import { file_proglog_v1_queues } from "./proglog/v1/queues_pb.ts";
import { file_proglog_v1_storage } from "./proglog/v1/storage_pb.ts";
import { file_proglog_v1_topic_records } from "./proglog/v1/topic_records_pb.ts";
import { file_proglog_v1_topics } from "./proglog/v1/topics_pb.ts";
import { file_proglog_v1_transactions } from "./proglog/v1/transactions_pb.ts";

/** The descriptors of the files in net/rpc/proto. */
export const PROTO_FILES: readonly DescFile[] = [
  file_google_rpc_error_details,
  file_google_rpc_status,
  file_grpc_health_v1_health,
  file_grpc_reflection_v1_reflection,
  file_grpc_reflection_v1alpha_reflection,
  file_log_v1_log,
  file_proglog_v1_access,
  file_proglog_v1_admin,
  file_proglog_v1_backups,
  file_proglog_v1_consumers,
  file_proglog_v1_groups,
  file_proglog_v1_logs,
  file_proglog_v1_plan,
  file_proglog_v1_queues,
  file_proglog_v1_storage,
  file_proglog_v1_topic_records,
  file_proglog_v1_topics,
  file_proglog_v1_transactions,
];
