/** Fencing for Redis: one Lua script compares the token, stores it and runs the commands. */
import { hasMethod, wrongType } from '../../core/argument-types.js';
import { assertNotLost } from '../../core/outage-options.js';
import { invalidArgument, isQuorateError, messageOf } from '../../core/quorate-error.js';
import { assertClaim, type Claim, fencedOff, outcomeUnknown } from './claim.js';
import {
  evaluate,
  isCluster,
  type RedisClient,
  type RedisCluster,
  type RedisSentinel,
  unappliedPrefix,
} from './redis-client.js';

/** A Redis command in redis-cli order: the command name, its key, and the remaining arguments. */
export type RedisCommand = readonly [command: string, key: string, ...args: (string | Buffer)[]];

/** The maximum number of arguments after a command's key. Lua's stack cannot unpack more. */
const COMMAND_ARGUMENTS_MAX = 7_997;

/**
 * Checks the token and runs the commands atomically. Each command's key is passed in KEYS rather than ARGV, so that
 * cluster routing and a driver's key prefix apply to it. The prefix would miss any further keys of a command, so with a
 * prefix the script rejects multi-key commands before it writes.
 */
const SCRIPT = `
local mark = redis.call('GET', KEYS[1])
if mark and tonumber(mark) > tonumber(ARGV[1]) then return { 0, mark } end
local function each(run)
  local place = 3
  for key = 2, #KEYS do
    local last = place + tonumber(ARGV[place])
    run(key, place + 1, last)
    place = last + 1
  end
end
if KEYS[1] ~= ARGV[2] then
  local refused
  each(function(key, first, last)
    local keys = redis.pcall('COMMAND', 'GETKEYS', ARGV[first], KEYS[key], unpack(ARGV, first + 1, last))
    if #keys > 1 then refused = ARGV[first] end
  end)
  if refused then return { -1, refused } end
end
redis.call('SET', KEYS[1], ARGV[1])
local replies = { 1 }
each(function(key, first, last)
  replies[key] = redis.call(ARGV[first], KEYS[key], unpack(ARGV, first + 1, last))
end)
return replies`;

/**
 * Checks and raises a mark that the database can already have without the `keyPrefix` of `redis`. The script never creates
 * that mark, which all prefixes would share. The key is in ARGV, because an ACL that denies a key in KEYS rejects the
 * whole script. A denied key or another data type counts as no mark, but a key that resharding may have moved is an error.
 */
const UNPREFIXED_MARK = `
if not redis.acl_check_cmd or redis.acl_check_cmd('GET', ARGV[2]) then
  local mark = redis.pcall('GET', ARGV[2])
  if type(mark) == 'table' and mark.err:find('cluster') then return mark end
  if tonumber(mark) then
    if tonumber(mark) > tonumber(ARGV[1]) then return { 0, mark } end
    redis.pcall('SET', ARGV[2], ARGV[1])
  end
end`;

const COMMANDS_RULE = "the list of commands and each command must be an array, as in [['GET', 'key']]";

const HASH_TAG = /^[^{]*\{[^}]+\}/;

/**
 * Atomically stores the claim's token at `fence:NAME`, runs the commands, and returns their replies. Use it for reads
 * too: once it returns, no older holder can change what was read. The client's `keyPrefix` applies to all these keys.
 *
 * No command ran if it rejects with FENCED (the stored token is higher), GRANT_LOST, LEASE_AT_RISK or INVALID_ARGUMENT.
 * Other failures are OUTCOME_UNKNOWN, because Redis does not roll back the commands before a failed one. On Redis
 * Cluster, the name and all keys must share a hash tag, such as `{order-17}`.
 *
 * @example
 * ```ts
 * await fencedRedis(redis, { name: 'report', grant: lock }, [['SET', 'report:state', 'done']]);
 * ```
 */
export async function fencedRedis(
  redis: RedisClient | RedisCluster | RedisSentinel,
  claim: Claim,
  commands: readonly RedisCommand[],
): Promise<readonly unknown[]> {
  if (!hasMethod(redis, 'call') && !hasMethod(redis, 'sendCommand'))
    throw wrongType('fencedRedis needs a client of ioredis or redis', redis);
  assertClaim(claim);
  if (!hasMethod(commands, 'flatMap')) throw wrongType(COMMANDS_RULE, commands);
  for (const command of commands) assertCommand(command);
  const mark = `fence:${claim.name}`;
  const keys = [mark, ...commands.map(([command, key]) => argumentOf(command, key))];
  const words = commands.flatMap(([command, , ...rest]) => {
    return [String(1 + rest.length), command, ...rest.map((word) => argumentOf(command, word))];
  });
  assertNotLost(claim.grant);
  const header = [String(claim.grant.token), mark];
  const run = async (script: string, scriptKeys: readonly (string | Buffer)[]): Promise<readonly unknown[]> =>
    repliesOf(claim, await evaluate(redis, script, scriptKeys, [...header, ...words]).catch(failed));
  const prefix = unappliedPrefix(redis);
  if (prefix === undefined) return run(SCRIPT, keys);
  const prefixed = keys.map((key) => Buffer.concat([prefix, Buffer.from(key)]));
  const marksShareSlot = !isCluster(redis) || (HASH_TAG.test(mark) && !prefix.includes('{'));
  if (marksShareSlot) return run(UNPREFIXED_MARK + SCRIPT, prefixed);
  await evaluate(redis, `${UNPREFIXED_MARK} return { 1 }`, [mark], header).then(
    (reply) => repliesOf(claim, reply),
    (error: unknown) => messageOf(error).startsWith('NOPERM') || failed(error),
  );
  return run(SCRIPT, prefixed);
}

/** Returns the commands' replies from a script's reply, or throws if the script refused to run them. */
function repliesOf(claim: Claim, reply: unknown): readonly unknown[] {
  if (!Array.isArray(reply))
    throw outcomeUnknown('the Redis client returned no reply: use a client that returns promises');
  const [verdict, ...replies]: readonly unknown[] = reply;
  // Convert with Number, because some Redis clients are configured to return integers as strings.
  if (Number(verdict) === 1) return replies;
  if (Number(verdict) === 0) throw fencedOff(claim, replies[0]);
  throw invalidArgument(
    `${String(replies[0])} has several keys, and this client puts its prefix before the first one only`,
  );
}

function assertCommand(words: RedisCommand): void {
  if (!Array.isArray(words)) throw wrongType(COMMANDS_RULE, words);
  const [command, , ...{ length }] = words;
  if (length <= COMMAND_ARGUMENTS_MAX) return;
  const limit = `at most ${COMMAND_ARGUMENTS_MAX} arguments after its key`;
  throw invalidArgument(`a fenced command has ${limit}, and this ${command} has ${length}: use several commands`);
}

/** Converts an argument to a string or Buffer. JavaScript callers also pass numbers, which only `ioredis` accepts. */
function argumentOf(command: string, word: unknown): string | Buffer {
  if (typeof word === 'string' || Buffer.isBuffer(word)) return word;
  if (typeof word === 'number' || typeof word === 'bigint') return String(word);
  throw invalidArgument(
    `${command} takes strings, buffers and numbers, but was given ${word === null ? 'null' : typeof word}`,
  );
}

function failed(cause: unknown): never {
  if (isQuorateError(cause)) throw cause;
  const detail = messageOf(cause);
  // Redis Cluster and the pipelines of ioredis check the slots before the script runs, so nothing was written.
  if (!/^(CROSSSLOT|All the keys in a pipeline command)/.test(detail)) throw outcomeUnknown(detail, { cause });
  throw invalidArgument('on a Redis Cluster the fence and all keys need one hash tag, as in {order-17}', { cause });
}
