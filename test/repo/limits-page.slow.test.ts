/** Every number in the tables of docs/reference/limits.md equals the constant that enforces it. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { SUBSCRIBERS_MAX, WATCHES_MAX } from '../../client/core/capacity.ts';
import { DURATION_MS_MAX } from '../../common/lock-duration.ts';
import { MIRROR_LIMITS } from '../../client/recipes/data/mirror.ts';
import { optionsSchema } from '../../server/config/config-options.ts';
import { HEAP_FULL, USUAL_BUDGET } from '../../server/lib/memory-budget.ts';
import { LIMITS } from '../../server/node/limits.ts';
import * as auth from '../../server/state/auth/auth-limits.ts';
import * as grants from '../../server/state/grant/grant-limits.ts';
import { LEASE_KEY_BYTES_MAX, LEASE_KEYS_MAX } from '../../server/state/lease/lease-table.ts';
import { REQUEST_WRITE_BYTES_MAX, REQUEST_WRITES_MAX } from '../../server/state/model/write-limits.ts';
import * as sessions from '../../server/state/session/session-limits.ts';
import { HOLD_MS_MAX, STALLED_MS_MAX, WATCH_LIMITS } from '../../server/watch/watch-limits.ts';

const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');

/** Reads a constant from the source, so that it can stay private. Its value is a product of numbers and powers. */
function constant(file: string, name: string, folder = 'server'): number {
  const pattern = new RegExp(`const ${name}(?:: number)? = (?:Math.min\\(\\s*)?([\\d_.* ]+)[;,]`);
  const [, product] = pattern.exec(read(`${folder}/${file}.ts`)) ?? [];
  if (product === undefined) throw new Error(`${folder}/${file}.ts has no numeric constant ${name}`);
  return product
    .replaceAll('_', '')
    .split(' * ')
    .map((factor) => factor.split(' ** ').map(Number))
    .reduce((result, [base = Number.NaN, exponent = 1]) => result * base ** exponent, 1);
}

const UNITS: Record<string, number> = {
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  s: 1_000,
  minutes: 60_000,
  '%': 0.01,
};

/** Returns the numbers in a table cell, in bytes and milliseconds. Skips code spans and HTTP status codes. */
function numbersIn(text: string): number[] {
  const plain = text.replaceAll(/`.*?`|status 503/g, '');
  return [...plain.matchAll(/(-?\d+(?:,\d{3})*(?:\.\d+)?)(?: ?(KiB|MiB|GiB|s\b|minutes|%))?/g)].map(
    ([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (UNITS[unit] ?? 1),
  );
}

const defaults = optionsSchema.parse({});
const connections = (name: string): number => constant('rpc/listener/connection-limits', name);

const expected: Record<string, () => number[]> = {
  'Size of a write request': () => [defaults['max-request-bytes']],
  'Operations in a transaction': () => [defaults['max-txn-ops']],
  "Keys that a transaction's comparisons examine": () => [LIMITS.comparedKeysMax],
  "Keys that a transaction's ranges cover": () => [LIMITS.rangedKeysMax],
  'Operand of a count comparison': () => [constant('state/check-request', 'COUNT_COMPARE_MAX')],
  'Transaction nesting': () => [constant('state/check-request', 'TXN_DEPTH_MAX')],
  'Requests in flight per member': () => [LIMITS.proposalsMax, LIMITS.readsMax],
  'Keys written by one request': () => [REQUEST_WRITES_MAX, REQUEST_WRITE_BYTES_MAX],
  Leases: () => [constant('member/owner-limits', 'LEASES_MAX')],
  'Leases with release on disconnect': () => [LIMITS.boundLeasesMax, LIMITS.leaseGracesMax],
  'Keys attached to one lease': () => [LEASE_KEYS_MAX, LEASE_KEY_BYTES_MAX],
  'Keys selected by one read': () => [constant('member/range-reader', 'RANGE_KEYS_MAX')],
  'Scans for `quoratectl du`': () => [
    constant('member/keyspace-member', 'USAGE_SCANS_MAX'),
    constant('state/mvcc/usage-scan', 'USAGE_PATH_BYTES_MAX'),
  ],
  'Response size': () => [constant('rpc/call/request-limiter', 'answerBytesMax')],
  'Memory for requests and unread responses': () => [constant('rpc/call/request-limiter', 'bytesHeldMax')],
  'Headers per call': () => ['HEADERS_MAX', 'headerBytesMax'].map((name) => constant('rpc/http2/hpack-decoder', name)),
  'JSON request body': () => [
    2 * constant('rpc/client-services', 'receiveOverheadBytes'),
    constant('http/body', 'BODY_MS'),
  ],
  'Pipelined HTTP/1.1 requests': () => [constant('http/pipelining', 'WAITING_MAX')],
  'Page of an HTTP key list': () => ['LIMIT_MAX', 'BYTES_MAX'].map((name) => constant('http/rest/list', name)),
  'SDK sessions': () => [sessions.SESSIONS_MAX, constant('member/session-member', 'SESSION_TTL_MS')],
  'Responses stored to deduplicate retries': () => [
    sessions.WINDOW_REPLIES,
    sessions.WINDOW_BYTES,
    sessions.REPLIES_BYTES_MAX,
    sessions.REPLY_BYTES_MAX,
  ],
  'Watchers per member': () => [USUAL_BUDGET.watchersMax, USUAL_BUDGET.watchedKeyBytesMax, USUAL_BUDGET.heapBytes],
  'Watch response without `fragment`': () => [WATCH_LIMITS.responseBytesMax],
  'Unread watch responses': () => [WATCH_LIMITS.smallBytesMax, WATCH_LIMITS.unsentBytesMax, STALLED_MS_MAX],
  'Compacted history kept for a watcher': () => [HOLD_MS_MAX, STALLED_MS_MAX],
  'Keys, values and index in memory': () => [HEAP_FULL],
  // The second number is etcd's default.
  'Keys, values and history (quota)': () => [defaults['quota-backend-bytes'], 2],
  'Reserve during a `NOSPACE` alarm': () =>
    ['RESERVE_LIVE_BYTES', 'RESERVE_WRITTEN_BYTES'].map((name) => constant('state/reserve', name)),
  'Users and roles': () => [
    ...new Set([auth.USERS_MAX, auth.ROLES_MAX]),
    auth.ROLES_PER_USER_MAX,
    auth.PERMISSIONS_PER_ROLE_MAX,
  ],
  'bcrypt cost of `hashedPassword`': () =>
    ['BCRYPT_COST_MIN', 'BCRYPT_COST_MAX'].map((name) => constant('lib/bcrypt-hash', name)),
  'Backup to restore': () => [
    constant('storage/etcd-snapshot/restored-state', 'RESTORED_RECORDS_MAX'),
    constant('backup/backup-input', 'COPY_BYTES_MAX'),
  ],
  'Client connections': () => [connections('MOST'), connections('MOST') + connections('KEPT')],
  'Peer connections': () => [connections('INNER'), 16 * connections('INNER')],
  'Idle time of a connection': () => [
    constant('rpc/listener/accept', 'arrivalMs'),
    constant('rpc/grpc/connections', 'unusedMs'),
  ],
  'Password checks': () => ['CONCURRENT_MAX', 'WAITING_MAX'].map((name) => constant('member/auth/logins', name)),
  'Canceled calls (stream resets)': () =>
    ['RESET_BURST_MAX', 'RESETS_PER_SECOND'].map((name) => constant('rpc/http2/reset-limit', name)),
  'Names in use at one time': () => [grants.GRANT_NAMES_MAX],
  'Length of a name': () => [grants.GRANT_NAME_BYTES_MAX],
  'Names in one `multiLock`': () => [grants.NAMES_PER_ENTRY_MAX],
  'Keys in the `read` option': () => [constant('grant-values', 'GRANT_READ_KEYS_MAX', 'common')],
  'Holders and waiters per name': () => [grants.ENTRIES_PER_NAME_MAX],
  'Holders and waiters per lease': () => [grants.ENTRIES_PER_LEASE_MAX],
  'Holders and waiters in total': () => [constant('member/owner-limits', 'GRANT_ENTRIES_MAX')],
  'Expiring locks and waiters': () => [grants.EXPIRING_LOCKS_MAX],
  'Duration of an expiring lock': () => [DURATION_MS_MAX / 86_400_000],
  'Permits of a semaphore': () => [grants.GRANT_CAPACITY_MAX],
  'Owner name of a holder': () => [grants.OWNER_LENGTH_MAX],
  'Lock metadata or election value': () => [grants.GRANT_METADATA_BYTES_MAX],
  Priority: () => [-grants.GRANT_PRIORITY_MAX, grants.GRANT_PRIORITY_MAX],
  'Lock-delay': () => [grants.LOCK_DELAY_MS_MAX],
  'Name, instance ID or job ID': () => [constant('recipes/fields', 'NAME_BYTES_MAX', 'common')],
  'Lock calls per client that wait to be sent': () => [constant('calls/pending-calls', 'WAITING_MAX', 'client')],
  'Unsent requests per lock and client': () => [constant('recipes/locks/request-order', 'UNSENT_MAX', 'client')],
  'Listeners of a mirror or config, and pending `waitFor` calls': () => [SUBSCRIBERS_MAX],
  '`election.observe` and `status` iterators per client': () => [SUBSCRIBERS_MAX],
  // The registry itself is one listener of its mirror.
  '`watch` iterators per registry': () => [SUBSCRIBERS_MAX - 1],
  'Watches per client, including those of recipes': () => [WATCHES_MAX],
  'Registries per client': () => [constant('client', 'REGISTRIES_MAX', 'client')],
  'Address and metadata of an instance': () => [constant('recipes/registry', 'RECORD_BYTES_MAX', 'common')],
  'Partitions per name': () => [constant('recipes/sets', 'PARTITIONS_MAX', 'common')],
  'Items of a work set': () => [MIRROR_LIMITS.maxKeys, MIRROR_LIMITS.maxBytes],
  'Prefix or address of a work set': () => [constant('recipes/sets/work-set', 'TEXT_BYTES_MAX', 'client')],
  'Hung callbacks per worker of a work set': () => [
    constant('recipes/sets/engine/hung-callbacks', 'HUNG_ITEMS_MAX', 'client'),
  ],
  'Size of a job': () => [constant('recipes/queue', 'PAYLOAD_BYTES_MAX', 'common')],
  'Jobs per queue': () => [constant('recipes/queue/queue', 'DEPTH_MAX', 'client')],
  "Name of a queue's group": () => [constant('recipes/queue-groups', 'GROUP_BYTES_MAX', 'common')],
  'Jobs per group': () => [constant('recipes/queue/queue', 'GROUP_DEPTH_MAX', 'client')],
  "Jobs in a member's index of IDs": () => [1, USUAL_BUDGET.heapBytes / USUAL_BUDGET.indexedJobsMax],
  'Schedules per queue': () => [constant('recipes/queue-schedules', 'SCHEDULES_MAX', 'common')],
  'Dead letters per schedule': () => [constant('recipes/queue-schedules', 'SCHEDULE_DEAD_LETTERS_MAX', 'common')],
  '`globalConcurrency` of a queue': () => [constant('recipes/queue-groups', 'QUEUE_LIMIT_MAX', 'common')],
  'Concurrency of a queue consumer': () => [constant('recipes/queue/queue', 'CONCURRENCY_MAX', 'client')],
  'Lost consumers per job': () => [
    constant('recipes/queue/job-fate', 'LOSSES_MAX', 'client'),
    constant('recipes/queue/job-fate', 'SHARED_LOSSES_MAX', 'client'),
  ],
  'Stops that a job outlasts': () => [constant('recipes/queue/job-fate', 'STOPS_MAX', 'client')],
  "History that a feed's cursor retains": () => [constant('member/maintenance/auto-compaction', 'HOLD_FACTOR')],
  "Restarts that a feed's sink requests": () => [constant('recipes/feed/feed', 'SINK_RESTARTS_MAX', 'client')],
  'Key with its value in an outbox': () => [constant('integrations/outbox/migration', 'ENTRY_BYTES_MAX', 'client')],
  'Timing of `quorate_schedule`': () => [constant('integrations/outbox/migration', 'TIMING_BYTES_MAX', 'client')],
  'Invalid result that `once` keeps': () => [constant('recipes/data/once-record', 'KEPT_BYTES_MAX', 'client')],
};

it('the documentation of limits has one row for each limit, with the value that the code uses', () => {
  const rows = [...read('docs/reference/limits.md').matchAll(/^\| (?!Subject|-)(.+?) +\| (.+?) +\|/gm)];
  const documented = rows.map(([, subject, limit = '']) => [subject, numbersIn(limit)]);
  const enforced = Object.entries(expected).map(([subject, values]) => [subject, values()]);
  expect(Object.fromEntries(documented)).toEqual(Object.fromEntries(enforced));
});
