/** Adapts the `ioredis` and `redis` clients, which are typed structurally and never imported. */
import { invalidArgument, propertyOf } from '../../core/quorate-error.ts';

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

/**
 * Returns the `keyPrefix` of a `redis` client, which its `sendCommand` does not apply. Pools and sentinels have no public
 * accessor for the option. Returns undefined for `ioredis`, whose `call` applies the prefix.
 */
export function unappliedPrefix(redis: RedisClient | RedisCluster | RedisSentinel): Buffer | undefined {
  const prefix = propertyOf(redis, '_keyPrefix');
  return (typeof prefix === 'string' || Buffer.isBuffer(prefix)) && prefix.length > 0 ? Buffer.from(prefix) : undefined;
}

/** Runs a Lua script with EVAL. On a cluster, it runs on the node that owns the first key. */
export async function evaluate(
  redis: RedisClient | RedisCluster | RedisSentinel,
  script: string,
  keys: readonly (string | Buffer)[],
  args: readonly (string | Buffer)[],
): Promise<unknown> {
  const words = [script, String(keys.length), ...keys, ...args];
  if ('call' in redis) {
    if (words.length > CALL_WORDS_MAX) {
      const detail = `fenced commands may have at most ${CALL_WORDS_MAX} arguments in total, but these have ${words.length}`;
      throw invalidArgument(`${detail}: use several calls`);
    }
    // Auto-pipelining in ioredis 5.8 picks a cluster node by the string form of the first argument, which it assumes is a
    // key. This Buffer is sent as the script, but converts to the key. Bypassing the pipeline would reorder commands.
    if (propertyOf(redis, 'isCluster') === true)
      words[0] = Object.assign(Buffer.from(script), { [Symbol.toPrimitive]: () => String(keys[0]) });
    // Lower case, because ioredis before 5.9 finds a command's keys only by the lower-case name.
    return redis.call('eval', ...words);
  }
  const command = ['EVAL', ...words];
  // The driver also routes by a Buffer. The released type `RedisCluster` cannot require that of its implementations.
  if (isCluster(redis)) return redis.sendCommand(keys[0] as string, false, command);
  if (isSentinel(redis)) return redis.sendCommand(false, command);
  return redis.sendCommand(command);
}

/** Detects a cluster client of `redis`. Plain, cluster and sentinel clients differ in the arity of `sendCommand`. */
export function isCluster(redis: RedisClient | RedisCluster | RedisSentinel): redis is RedisCluster {
  return !('call' in redis) && redis.sendCommand.length === 4;
}

function isSentinel(redis: Exclude<RedisClient, { call: unknown }> | RedisSentinel): redis is RedisSentinel {
  return redis.sendCommand.length === 3;
}
