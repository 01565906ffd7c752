/** Fencing for Redis: one Lua script compares the token, stores it and runs the commands. */
import { randomUUID } from 'node:crypto';
import { hasMethod, wrongType } from '../../core/argument-types.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { invalidArgument, isQuorateError, messageOf } from '../../core/quorate-error.ts';
import { assertClaim, type Claim, fencedOff, outcomeUnknown } from './claim.ts';
import {
  evaluate,
  isCluster,
  type RedisClient,
  type RedisCluster,
  type RedisSentinel,
  unappliedPrefix,
} from './redis-client.ts';

/** A Redis command in redis-cli order: the command name, its key, and the remaining arguments. */
export type RedisCommand = readonly [command: string, key: string, ...args: (string | Buffer)[]];

/** The maximum number of arguments after a command's key. Lua's stack cannot unpack more. */
const COMMAND_ARGUMENTS_MAX = 7_997;

/** How long Redis keeps the ID of a call. `ioredis` resends an unanswered command as soon as it has reconnected. */
const CALL_ID_TTL_MS = 300_000;

/** The first element of a script's reply. */
const VERDICT = { applied: 1, stale: 0, severalKeys: -1, repeated: -2 } as const;

/**
 * Detects a resent call by its ID, the last of KEYS. It precedes every check of a mark, because FENCED would claim that the
 * call wrote nothing.
 */
const REFUSE_REPEAT = `
if #KEYS > 1 and redis.call('GET', KEYS[#KEYS]) then return { ${VERDICT.repeated} } end`;

/**
 * Checks the token and runs the commands atomically. Each command's key is passed in KEYS rather than ARGV, so that
 * cluster routing and a driver's key prefix apply to it. The prefix would miss any further keys of a command, so with a
 * prefix the script rejects multi-key commands before it writes.
 */
const SCRIPT = `
local mark = redis.call('GET', KEYS[1])
if mark and tonumber(mark) > tonumber(ARGV[1]) then return { ${VERDICT.stale}, mark } end
local function each(run)
  local place = 3
  for key = 2, #KEYS - 1 do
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
  if refused then return { ${VERDICT.severalKeys}, refused } end
end
redis.call('SET', KEYS[1], ARGV[1])
if #KEYS > 1 then redis.call('SET', KEYS[#KEYS], 1, 'PX', ${CALL_ID_TTL_MS}) end
local replies = { ${VERDICT.applied} }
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
    if tonumber(mark) > tonumber(ARGV[1]) then return { ${VERDICT.stale}, mark } end
    redis.pcall('SET', ARGV[2], ARGV[1])
  end
end`;

const COMMANDS_RULE = "the list of commands and each command must be an array, as in [['GET', 'key']]";

const HASH_TAG = /^[^{]*(\{[^}]+\})/;

/**
 * Atomically stores the claim's token at `fence:NAME`, runs the commands, and returns their replies. Use it for reads
 * too: once it returns, no older holder can change what was read. The client's `keyPrefix` applies to all these keys.
 *
 * No command ran if it rejects with FENCED (the stored token is higher), GRANT_LOST, LEASE_AT_RISK or INVALID_ARGUMENT.
 * Other failures are OUTCOME_UNKNOWN, because Redis does not roll back the commands before a failed one. On Redis
 * Cluster, the name and all keys must share a hash tag, such as `{order-17}`.
 *
 * The call stores its ID at `fence:NAME:call:ID` for 5 minutes. If the driver resends the call after a lost reply, the
 * commands do not run again, and the call rejects with OUTCOME_UNKNOWN.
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
  const commandKeys = commands.map(([command, key]) => argumentOf(command, key));
  const keys = [mark, ...commandKeys, ...callKeys(mark, commandKeys)];
  const words = commands.flatMap(([command, , ...rest]) => {
    return [String(1 + rest.length), command, ...rest.map((word) => argumentOf(command, word))];
  });
  assertNotLost(claim.grant);
  const header = [String(claim.grant.token), mark];
  const run = async (script: string, scriptKeys: readonly (string | Buffer)[]): Promise<readonly unknown[]> => {
    const sentAt = performance.now();
    const reply = await evaluate(redis, REFUSE_REPEAT + script, scriptKeys, [...header, ...words]).catch(failed);
    if (performance.now() - sentAt < CALL_ID_TTL_MS) return repliesOf(claim, reply);
    throw outcomeUnknown(`Redis replied after more than ${CALL_ID_TTL_MS} ms, so the commands may have run twice`);
  };
  const prefix = unappliedPrefix(redis);
  if (prefix === undefined) return run(SCRIPT, keys);
  const prefixed = keys.map((key) => Buffer.concat([prefix, Buffer.from(key)]));
  const marksShareSlot = !isCluster(redis) || (HASH_TAG.test(mark) && !prefix.includes('{'));
  if (marksShareSlot) return run(UNPREFIXED_MARK + SCRIPT, prefixed);
  await evaluate(redis, `${UNPREFIXED_MARK} return { ${VERDICT.applied} }`, [mark], header).then(
    (reply) => repliesOf(claim, reply),
    (error: unknown) => messageOf(error).startsWith('NOPERM') || failed(error),
  );
  return run(SCRIPT, prefixed);
}

/**
 * Returns the key for the ID of a call, or no key if the call has no commands and so is idempotent. The key has the hash tag
 * of the mark, or else that of the first command, which Redis Cluster requires to be in the mark's slot.
 */
function callKeys(mark: string, [firstKey]: readonly (string | Buffer)[]): readonly string[] {
  if (firstKey === undefined) return [];
  const tag = HASH_TAG.test(mark) ? '' : (HASH_TAG.exec(String(firstKey))?.[1] ?? '');
  return [`${mark}:call:${tag}${randomUUID()}`];
}

/** Returns the commands' replies from a script's reply, or throws if the script refused to run them. */
function repliesOf(claim: Claim, reply: unknown): readonly unknown[] {
  if (!Array.isArray(reply))
    throw outcomeUnknown('the Redis client returned no reply: use a client that returns promises');
  const [verdict, ...replies]: readonly unknown[] = reply;
  // Convert with Number, because some Redis clients are configured to return integers as strings.
  if (Number(verdict) === VERDICT.applied) return replies;
  if (Number(verdict) === VERDICT.stale) throw fencedOff(claim, replies[0]);
  if (Number(verdict) === VERDICT.repeated)
    throw outcomeUnknown('the Redis client resent the call after a lost reply: the commands did not run again');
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
