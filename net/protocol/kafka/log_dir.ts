/** The log directory that agents report to Kafka clients. */

/**
 * The directory that an agent names in DescribeLogDirs. Clients need not know its real
 * path, and `proglog copy` recognizes an agent by it.
 */
export const LOG_DIR = "/proglog";
