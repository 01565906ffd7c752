/** Adapts the `ioredis` and `redis` clients, which are typed structurally and never imported. */
import { invalidArgument } from '../../core/quorate-error.js';

/** A client or cluster of `ioredis` (`call`), or a client or pool of `redis` (`sendCommand`). */
export type RedisClient =
  | { call(command: string, ...args: (string | Buffer)[]): Promise<unknown> }
  | { sendCommand(args: (string | Buffer)[]): Promise<unknown> };

/** A client from `createCluster` of `redis`, which routes each command by its first key. */
export interface RedisCluster {
  sendCommand(firstKey: string, isReadonly: boolean, args: (string | Buffer)[], options?: undefined): Promise<unknown>;
}

/** A client from `createSentinel` of `redis`. */
export interface RedisSentinel {
  sendCommand(isReadonly: boolean, args: (string | Buffer)[], options?: undefined): Promise<unknown>;
}

/** The maximum number of arguments in one `ioredis` call. They are spread onto V8's stack, which holds few more. */
const CALL_WORDS_MAX = 100_000;

/** Runs a Lua script with EVAL. On a cluster, it runs on the node that owns the first key. */
export async function evaluate(
  redis: RedisClient | RedisCluster | RedisSentinel,
  script: string,
  keys: readonly [string, ...(string | Buffer)[]],
  args: readonly (string | Buffer)[],
): Promise<unknown> {
  const words = [script, String(keys.length), ...keys, ...args];
  if ('call' in redis) {
    if (words.length > CALL_WORDS_MAX) {
      const detail = `fenced commands may have at most ${CALL_WORDS_MAX} arguments in total, but these have ${words.length}`;
      throw invalidArgument(`${detail}: use several calls`);
    }
    // Lower case, because ioredis before 5.9 finds a command's keys only by the lower-case name.
    return redis.call('eval', ...words);
  }
  const command = ['EVAL', ...words];
  if (isCluster(redis)) return redis.sendCommand(keys[0], false, command);
  if (isSentinel(redis)) return redis.sendCommand(false, command);
  return redis.sendCommand(command);
}

/** Detects a cluster client of `redis`. Plain, cluster and sentinel clients differ in the arity of `sendCommand`. */
function isCluster(
  redis: Exclude<RedisClient, { call: unknown }> | RedisCluster | RedisSentinel,
): redis is RedisCluster {
  return redis.sendCommand.length === 4;
}

function isSentinel(redis: Exclude<RedisClient, { call: unknown }> | RedisSentinel): redis is RedisSentinel {
  return redis.sendCommand.length === 3;
}
