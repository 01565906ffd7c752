/** Every number in the tables of docs/reference/limits.md equals the constant that enforces it. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { optionsSchema } from '../../server/config/config-options.js';
import { LIMITS } from '../../server/node/limits.js';
import * as auth from '../../server/state/auth/auth-limits.js';
import * as grants from '../../server/state/grant/grant-limits.js';
import { LEASE_KEY_BYTES_MAX, LEASE_KEYS_MAX } from '../../server/state/lease/lease-table.js';
import { REQUEST_WRITE_BYTES_MAX, REQUEST_WRITES_MAX } from '../../server/state/model/write-limits.js';
import * as sessions from '../../server/state/session/session-limits.js';
import { WATCH_LIMITS, watchLimitsWithin } from '../../server/watch/watch-limits.js';

const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');

/** Reads a constant from the source, so that it can stay private. Its value is a product of numbers and powers. */
function constant(file: string, name: string): number {
  const pattern = new RegExp(`const ${name}(?:: number)? = (?:Math.min\\(\\s*)?([\\d_.* ]+)[;,]`);
  const [, product] = pattern.exec(read(`server/${file}.ts`)) ?? [];
  if (product === undefined) throw new Error(`server/${file}.ts has no numeric constant ${name}`);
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

/** In bytes and milliseconds. Code spans, protocol versions and HTTP status codes are no limits. */
function numbersIn(text: string): number[] {
  const plain = text.replaceAll(/`.*?`|HTTP\/[\d.]+|it 503/g, '');
  return [...plain.matchAll(/(-?\d+(?:,\d{3})*(?:\.\d+)?)(?: (KiB|MiB|GiB|s\b|minutes|%))?/g)].map(
    ([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (UNITS[unit] ?? 1),
  );
}

const defaults = optionsSchema.parse({});
const connections = (name: string): number => constant('rpc/transport/connections-max', name);
const heapOfAllWatchers = 2 ** 32;

const expected: Record<string, () => number[]> = {
  'a request that writes': () => [defaults['max-request-bytes']],
  'operations in a transaction': () => [defaults['max-txn-ops']],
  'keys that its compares look at': () => [LIMITS.comparedKeysMax],
  'nested transactions': () => [constant('state/check-request', 'TXN_DEPTH_MAX')],
  'requests in flight at one member': () => [LIMITS.proposalsMax, LIMITS.readsMax],
  'keys written by one request': () => [REQUEST_WRITES_MAX, REQUEST_WRITE_BYTES_MAX],
  leases: () => [constant('member/lease-member', 'LEASES_MAX')],
  'keys attached to one lease': () => [LEASE_KEYS_MAX, LEASE_KEY_BYTES_MAX],
  'keys that one read selects': () => [constant('member/range-reader', 'RANGE_KEYS_MAX')],
  'an answer': () => [constant('rpc/transport/request-gate', 'answerBytesMax')],
  'requests, and answers not read': () => [constant('rpc/transport/request-gate', 'bytesHeldMax')],
  'headers of one call': () =>
    ['HEADERS_MAX', 'headerBytesMax'].map((name) => constant('rpc/http2/header-decoder', name)),
  'a request in JSON': () => [
    2 * constant('rpc/client-services', 'receiveOverheadBytes'),
    constant('http/body', 'BODY_MS'),
  ],
  'requests ahead of their answers': () => [constant('http/turns', 'WAITING_MAX')],
  'a list over HTTP': () => ['LIMIT_MAX', 'BYTES_MAX'].map((name) => constant('http/plain/list', name)),
  sessions: () => [sessions.SESSIONS_MAX, constant('member/session-member', 'SESSION_TTL_MS')],
  'replies kept for repeated writes': () => [
    sessions.WINDOW_REPLIES,
    sessions.WINDOW_BYTES,
    sessions.REPLIES_BYTES_MAX,
    sessions.REPLY_BYTES_MAX,
  ],
  'requests of a session in flight': () => [constant('rpc/session/session-exchange', 'requestsInFlightMax')],
  'data sent ahead of its reader': () =>
    ['rpc/client-server', 'rpc/peer/peer-transport'].map((file) => constant(file, 'WINDOW_BYTES')),
  'watchers of one member': () => {
    const { watchersMax, watchedKeyBytesMax } = WATCH_LIMITS;
    expect(watchLimitsWithin(heapOfAllWatchers)).toEqual({ watchersMax, watchedKeyBytesMax });
    return [watchersMax, watchedKeyBytesMax, heapOfAllWatchers];
  },
  'keys, values and their index': () => [constant('member/heap-space', 'HEAP_FULL')],
  // The second number is etcd's default.
  'keys, values and their history': () => [defaults['quota-backend-bytes'], 2],
  history: () => [],
  alarms: () => [constant('state/alarms', 'ALARMS_MAX')],
  'users, roles': () => [
    ...new Set([auth.USERS_MAX, auth.ROLES_MAX]),
    auth.ROLES_PER_USER_MAX,
    auth.PERMISSIONS_PER_ROLE_MAX,
  ],
  'bcrypt cost of `hashedPassword`': () =>
    ['BCRYPT_COST_MIN', 'BCRYPT_COST_MAX'].map((name) => constant('lib/bcrypt-hash', name)),
  'a backup that is restored': () => [
    constant('storage/etcd-snapshot/restored-state', 'RESTORED_RECORDS_MAX'),
    constant('backup-input', 'COPY_BYTES_MAX'),
  ],
  connections: () => [
    connections('MOST'),
    constant('rpc/transport/caller-counts', 'connectionsOfOneMax'),
    connections('MOST') + connections('KEPT'),
  ],
  'connections of members': () => [connections('INNER'), 16 * connections('INNER')],
  'a connection without a call': () => [
    constant('rpc/transport/reception', 'arrivalMs'),
    constant('rpc/grpc/connections', 'unusedMs'),
  ],
  'resets of unanswered calls': () =>
    ['RESET_BURST_MAX', 'RESETS_PER_SECOND'].map((name) => constant('rpc/http2/reset-limit', name)),
  'names in use at one time': () => [grants.GRANT_NAMES_MAX],
  'length of a name': () => [grants.GRANT_NAME_BYTES_MAX],
  'names of one `multiLock`': () => [grants.NAMES_PER_ENTRY_MAX],
  'holders and waiters of one name': () => [grants.ENTRIES_PER_NAME_MAX],
  'holders and waiters on one lease': () => [grants.ENTRIES_PER_LEASE_MAX],
  'holders and waiters of all names': () => [constant('member/grant-room', 'GRANT_ENTRIES_MAX')],
  'permits of a semaphore': () => [grants.GRANT_CAPACITY_MAX],
  "a holder's owner name": () => [grants.OWNER_LENGTH_MAX],
  "metadata, or a leader's value": () => [grants.GRANT_METADATA_BYTES_MAX],
  priority: () => [-grants.GRANT_PRIORITY_MAX, grants.GRANT_PRIORITY_MAX],
  'lock delay': () => [grants.LOCK_DELAY_MS_MAX],
};

it('the limits page has one row for each limit, with the values of the constants', () => {
  const rows = [...read('docs/reference/limits.md').matchAll(/^\| (?!subject|-)(.+?) +\| (.+?) +\|/gm)];
  const documented = rows.map(([, subject, limit = '']) => [subject, numbersIn(limit)]);
  const enforced = Object.entries(expected).map(([subject, values]) => [subject, values()]);
  expect(Object.fromEntries(documented)).toEqual(Object.fromEntries(enforced));
});
