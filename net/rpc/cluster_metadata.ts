/** The gRPC metadata with which clients and agents name their cluster. */
import { CLUSTER_ID } from "../../core/call_headers.ts";
import { Metadata } from "../protocol/grpc/metadata.ts";

/** Returns metadata that names a cluster, or empty metadata if `clusterId` is empty. */
export function clusterMetadata(clusterId: string): Metadata {
  return Metadata.of(clusterId === "" ? {} : { [CLUSTER_ID]: clusterId });
}
