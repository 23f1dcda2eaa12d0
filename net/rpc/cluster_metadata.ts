/** The gRPC metadata in which clients and agents send their cluster ID. */
import { CLUSTER_ID } from "../../core/call_headers.ts";
import { Metadata } from "../protocol/grpc/metadata.ts";

/**
 * Returns metadata that carries `clusterId`, or empty metadata if the ID is
 * empty.
 */
export function clusterMetadata(clusterId: string): Metadata {
  return Metadata.of(clusterId === "" ? {} : { [CLUSTER_ID]: clusterId });
}
