/** Generates requests for the JSON gateway, the REST API, the console and the probes. */
import { type Generator, revoked, STAY } from './grpc-requests.ts';
import { ALL_KEYS, ROOT } from './data.ts';
import type { Draw } from './kv-requests.ts';
import { httpCall } from './wire.ts';

const ALL = { key: ALL_KEYS.key.toString('base64'), range_end: ALL_KEYS.rangeEnd.toString('base64') };
const VIEWS =
  'overview members locks lock keys key schedules services partitions queues feeds leases lease clients events';

const post = (path: string, body: (draw: Draw) => object): Generator => [
  `POST ${path}`,
  (draw) => httpCall('POST', path, JSON.stringify(body(draw))),
];
const get = (name: string, path: (draw: Draw) => string = () => name): Generator => [
  `GET ${name}`,
  (draw) => httpCall('GET', path(draw)),
];
const webSocket = (path: string, body: (draw: Draw) => object): Generator => [
  `WebSocket ${path}`,
  (draw) => ({ ...httpCall('GET', path, JSON.stringify(body(draw))), ...STAY, isWebSocket: true }),
];
const action = (name: string, params: (draw: Draw) => object): Generator => post(`/console/api/action/${name}`, params);
const keyAt = (draw: Draw) => ({ key: draw.key().toString(), revision: revision(draw) });
const keyPath = (draw: Draw): string => `/kv/${draw.key().toString()}`;
const revision = (draw: Draw): string => String(draw.anyRevision() || draw.revision);

function nestedTxn([length = 0, ...inner]: readonly number[]): object {
  const op = inner.length === 0 ? { request_range: { key: 'aw==' } } : { request_txn: nestedTxn(inner) };
  return { success: Array.from({ length }, () => op) };
}

export const HTTP_REQUESTS: readonly Generator[] = [
  post('/v3/kv/range', (draw) => ({
    ...ALL,
    revision: revision(draw),
    limit: draw.pick(0, 20),
    keys_only: draw.flag(),
  })),
  post('/v3/kv/put', (draw) => ({ key: draw.key().toString('base64'), value: draw.value().toString('base64') })),
  post('/v3/kv/deleterange', (draw) => ({ ...(draw.isDestructive ? ALL : { key: 'aw==' }), prev_kv: true })),
  post('/v3/kv/txn', (draw) => nestedTxn(draw.pick([60, 60], [40, 40, 40]))),
  post('/v3/lease/timetolive', () => ({ ID: 1, keys: true })),
  post('/v3/lease/leases', () => ({})),
  ['POST /v3/maintenance/snapshot', () => ({ ...httpCall('POST', '/v3/maintenance/snapshot'), leaveAfterMs: 2_000 })],
  get('/kv/KEY', (draw) => `${keyPath(draw)}?rev=${revision(draw)}`),
  get('/kv/?list', (draw) => `/kv/k/?list&limit=${draw.pick(8, 1_000)}&rev=${revision(draw)}`),
  get('/kv/?list&delimiter', (draw) => `/kv/k/?list&delimiter=${draw.pick('/', '0')}`),
  get('/locks/NAME', () => '/locks/lock/0'),
  ['GET /watch/KEY', () => ({ ...httpCall('GET', '/watch/k/?prefix'), ...STAY })],
  ['PUT /kv/KEY', (draw) => httpCall('PUT', keyPath(draw), draw.value())],
  ['POST /kv/KEY', (draw) => httpCall('POST', '/kv/log/?append', draw.value())],
  ['DELETE /kv/KEY', (draw) => httpCall('DELETE', keyPath(draw))],
  ['POST /locks/NAME', () => httpCall('POST', '/locks/lock/0?ttl=9000&wait=1')],
  ...['/metrics', '/health', '/readyz', '/version'].map((path) => get(path)),
  webSocket('/v3/watch', (draw) => ({
    create_request: { ...ALL, prev_kv: draw.flag(), start_revision: revision(draw) },
  })),
  webSocket('/v3/lease/keepalive', (draw) => ({ ID: 1, unknown: draw.value().toString('base64') })),
  webSocket('/v3/election/observe', () => ({ name: 'aw==' })),
  webSocket('/v3/maintenance/snapshot', () => ({})),
  post('/v3/auth/authenticate', () => ROOT),
  post('/console/api/login', () => ({ user: ROOT.name, password: ROOT.password })),
  action('edit-key', (draw) => ({ ...keyAt(draw), value: 'v'.repeat(draw.pick(10, 900_000)) })),
  action('restore-key', (draw) => ({ ...keyAt(draw), source: revision(draw) })),
  action('delete-key', keyAt),
  action('revoke-lease', (draw) => ({ lease: revoked(draw).toString(16) })),
  action('force-release', () => ({ name: 'lock/0', token: '3' })),
  ...['transfer-leadership', 'remove-member'].map((name) => action(name, () => ({ member: '63' }))),
  ...['run-schedule', 'remove-schedule', 'retry-dead-letter'].map((name) =>
    action(name, () => ({ name: 'n', job: 'j' })),
  ),
  ...VIEWS.split(' ').map((view) =>
    post(`/console/api/view/${view}`, (draw) => ({
      ...(view === 'key' && { key: draw.key().toString(), tab: draw.pick('value', 'history') }),
      ...(view === 'keys' && { search: draw.pick('', 'k/') }),
      ...(view === 'lock' && { name: 'lock/0' }),
      ...(view === 'lease' && { lease: '1' }),
    })),
  ),
];
