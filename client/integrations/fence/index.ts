/** The entry point of `@quorate/client/fence`: checks fencing tokens in SQL databases, Redis and HTTP services. */
export type { Claim, FencingGrant } from './claim.ts';
export {
  claimOf,
  fenceRequests,
  fenceStatus,
  fencingHeader,
  type FenceOptions,
  requestClaim,
} from './http.ts';
export type { MysqlConnection, MysqlPool, MysqlStatement } from './mysql.ts';
export type { PgConnection, PgConnectionOf, PgPool } from './postgres.ts';
export { postgresFenceSql } from './postgres-functions.ts';
export { createFeedCursors, postgresSink } from './postgres-sink.ts';
export { fencedRedis, type RedisCommand } from './redis.ts';
export type { RedisClient, RedisCluster, RedisSentinel } from './redis-client.ts';
export { createFences, fenced, type SqlPool } from './sql.ts';
export type { FencedTransactionOptions, IsolationLevel } from './sql-transaction.ts';
