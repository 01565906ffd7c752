/** The entry point of `@quorate/client/fence`: checks fencing tokens in SQL databases, Redis and HTTP services. */
export type { Claim, FencingGrant } from './claim.js';
export {
  claimOf,
  fenceRequests,
  fenceStatus,
  fencingHeader,
  type FenceOptions,
  requestClaim,
} from './http.js';
export type { MysqlConnection, MysqlPool, MysqlStatement } from './mysql.js';
export type { PgConnection, PgConnectionOf, PgPool } from './postgres.js';
export { postgresFenceSql } from './postgres-functions.js';
export { createFeedCursors, postgresSink } from './postgres-sink.js';
export { fencedRedis, type RedisCommand } from './redis.js';
export type { RedisClient, RedisCluster, RedisSentinel } from './redis-client.js';
export { createFences, fenced, type SqlPool } from './sql.js';
export type { FencedTransactionOptions, IsolationLevel } from './sql-transaction.js';
