/**
 * No service ignores a request field. For each field in the proto descriptors, two new members receive requests that differ only in
 * that field. The calls that the service makes on its member, or its response, must differ too. The gateway's JSON parser encodes
 * the requests.
 */
import { createFileRegistry, type DescField, type DescMessage, type DescMethod } from '@bufbuild/protobuf';
import { fromBinary, type JsonObject, type JsonValue, ScalarType } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { descriptors as etcdDescriptors } from '../../../proto/gen/etcd/descriptors.ts';
import { descriptors as ownDescriptors } from '../../../proto/gen/quorate/descriptors.ts';
import { expect, it } from 'vitest';
import { messageFromJson } from '../../../server/http/gateway/json-request.ts';
import { openFrame } from '../../server/rpc/session-client.ts';
import { AuthCluster } from './auth-cluster.ts';

const KEY = btoa('k');
const OTHER_KEY = btoa('z');
const PEER_URLS = ['http://127.0.0.1:1'];
const HASH = btoa(`$2a$04$${'a'.repeat(53)}`);

/** A valid message of each type for which the empty message is not enough. */
const SAMPLES: Readonly<Record<string, JsonObject>> = {
  LeaseBinding: { grace_ms: 500 },
  RangeRequest: { key: KEY },
  ChildrenRequest: { prefix: KEY },
  FindJobRequest: { prefix: KEY },
  HistoryRequest: { key: KEY },
  PutRequest: { key: KEY },
  DeleteRangeRequest: { key: KEY },
  Compare: { key: KEY },
  FenceRequest: { key: KEY, token: 1 },
  AddRequest: { key: KEY },
  AppendRequest: { prefix: KEY },
  EnqueueRequest: { prefix: KEY },
  GroupEnqueueRequest: { prefix: KEY },
  DispatchRequest: { prefix: KEY },
  ClaimRequest: { prefix: KEY },
  ReleaseRequest: { name: KEY },
  AuthUserAddRequest: { name: 'a' },
  AuthRoleGrantPermissionRequest: { perm: { key: KEY } },
  AlarmRequest: { action: 'ACTIVATE', alarm: 'NOSPACE' },
  DowngradeRequest: { version: '0.11' },
  MemberAddRequest: { peerURLs: PEER_URLS },
  MemberUpdateRequest: { ID: 1, peerURLs: PEER_URLS },
  LeaderKey: { key: KEY, lease: 1 },
  ProclaimRequest: { leader: { key: KEY, lease: 1 } },
  GrantAcquireRequest: { attempt: 'a', names: [KEY], lease: 1 },
  GrantExtendRequest: { name: KEY, owner: 'o', duration_ms: 1 },
  GrantReleaseOwnedRequest: { name: KEY, owner: 'o' },
  GrantProclaimRequest: { attempt: 'a', token: 1 },
  GrantForceRequest: { name: KEY, token: 1 },
  Open: { protocol_version: 1 },
  Request: { number: 1, sequence: 1, void: {} },
  Requests: { requests: [{ number: 1, sequence: 3, void: {} }] },
  Read: { range: { key: KEY } },
};

/** What else the message must contain for the field to apply. */
const CONTEXTS: Readonly<Record<string, JsonObject>> = {
  'Compare.create_revision': { target: 'CREATE' },
  'Compare.mod_revision': { target: 'MOD' },
  'Compare.value': { target: 'VALUE' },
  'Compare.lease': { target: 'LEASE' },
  'Compare.grant_token': { target: 'GRANT' },
  'Compare.count': { target: 'COUNT' },
  'GrantDescribeRequest.skip_denied': { order: 'GRANT_ORDER_MOST_AWAITED' },
  'Read.linearizable': { serializable: {} },
  'Request.void': { cancel: {} },
  'Request.keep_session': { cancel: {} },
  'Request.read': { sequence: 0 },
  'Request.lease_keep_alive': { sequence: 0 },
  'Request.lease_time_to_live': { sequence: 0 },
  'Request.grant_await': { sequence: 0 },
};

/** For fields whose values have a format. */
const VALUES: Readonly<Record<string, JsonValue>> = {
  'AuthUserAddRequest.hashedPassword': HASH,
  'AuthUserChangePasswordRequest.hashedPassword': HASH,
  'DowngradeRequest.action': 'CANCEL',
};

const NEEDS_KEEPALIVE = 'Only a keepalive stream binds leases. The reply shows that by its missing epoch.';
const NEEDS_MONITOR = 'These members have no WorkMonitor: see stuck-work.slow.test.ts and queue-screen.slow.test.ts.';

/** Fields whose effect this test cannot see, and the reason. */
const NOT_VISIBLE: Readonly<Record<string, string>> = {
  'LeaderKey.name': 'Clients send back the key that Campaign returned. Its `key` contains the name.',
  'Resign: LeaderKey.lease': 'Its `key` and `rev` identify the leadership. Only Proclaim needs the lease.',
  'Compare.recovery_revision': 'It is 0, like a missing operand, until the cluster is recovered.',
  'Request.traceparent': 'It is only logged.',
  'GrantForceRequest.reason': 'It is only logged.',
  'Exchange: LeaseBinding.grace_ms': NEEDS_KEEPALIVE,
  'Exchange: LeaseBinding.sequence': NEEDS_KEEPALIVE,
  'Exchange: LeaseBinding.epoch': NEEDS_KEEPALIVE,
  'WorkOutcome.kind': NEEDS_MONITOR,
  'WorkOutcome.partition': NEEDS_MONITOR,
  'WorkOutcome.token': NEEDS_MONITOR,
  'WorkOutcome.count': NEEDS_MONITOR,
  'WorkOutcome.duration_ms': NEEDS_MONITOR,
  'WorkOutcome.error': NEEDS_MONITOR,
  'WorkOutcome.client': NEEDS_MONITOR,
  'WorkOutcome.delay_ms': NEEDS_MONITOR,
  'WorkOutcome.item': NEEDS_MONITOR,
  'StuckRequest.feed': NEEDS_MONITOR,
  'StuckRequest.elections_only': NEEDS_MONITOR,
  'StuckRequest.work_set': NEEDS_MONITOR,
  'RevisionAgesRequest.revisions': NEEDS_MONITOR,
  'GrantAcquireRequest.subscribe': 'It needs a session and a held lock: see notices.slow.test.ts in test/client.',
  'GrantAcquireRequest.read': 'It needs a session and a free lock: see grant-values.slow.test.ts in test/client.',
  'GrantAwaitRequest.read': 'It needs a subscription: see grant-values.slow.test.ts in test/client.',
  'LeaseRevoke: LeaseRevokeRequest.forced': 'Outside a session, every revocation is forced.',
  'LeaseRevoke: LeaseRevokeRequest.lost': 'Outside a session, every revocation counts as a loss.',
  'LeaseRevokeRequest.blocked': NEEDS_MONITOR,
  'LeaseRevoke: LeaseRevokeRequest.canceled': 'Outside a session, the member ignores it.',
  'Release: GrantReleaseRequest.timed_out': 'Outside a session, the member ignores it.',
  'Release: GrantReleaseRequest.if_surplus': 'Outside a session, the member always releases.',
  'Cancel.number': 'It needs a request in flight: see test/server/rpc/session.',
};

const registry = createFileRegistry({
  $typeName: 'google.protobuf.FileDescriptorSet',
  file: [etcdDescriptors, ownDescriptors].flatMap(
    (base64) => fromBinary(FileDescriptorSetSchema, Buffer.from(base64, 'base64')).file,
  ),
});

/** The health service is no part of a member's services. */
const METHODS = [...registry]
  .flatMap((type) => (type.kind === 'service' && type.name !== 'Health' ? type.methods : []))
  .filter(({ input }) => input.fields.length > 0);

const nameOf = (field: DescField): string => `${field.parent.name}.${field.name}`;

/** The path to each scalar or empty field below `type`. Enters each message type once. */
function pathsIn(type: DescMessage, seen = new Set<DescMessage>()): readonly (readonly DescField[])[] {
  if (seen.has(type)) return [];
  seen.add(type);
  return type.fields.flatMap((field) => {
    const paths = field.message === undefined ? [] : pathsIn(field.message, seen);
    return paths.length === 0 ? [[field]] : paths.map((path) => [field, ...path]);
  });
}

function otherValueOf(field: DescField): JsonValue {
  if (field.message !== undefined) return SAMPLES[field.message.name] ?? {};
  if (field.enum !== undefined) return field.enum.values.at(-1)?.name ?? '';
  if (field.scalar === ScalarType.BOOL) return true;
  if (field.scalar === ScalarType.BYTES) return OTHER_KEY;
  return field.scalar === ScalarType.STRING ? 'z' : 2;
}

/** A request that contains the path, with another value at its end if `isChanged`. */
function requestWith([field, ...rest]: readonly DescField[], isChanged: boolean): JsonObject {
  if (field === undefined) return {};
  const context = CONTEXTS[nameOf(field)] ?? {};
  const without = (json: JsonObject, other: DescField | undefined): JsonObject =>
    Object.fromEntries(Object.entries(json).filter(([key]) => !other?.oneof?.fields.some(({ name }) => name === key)));
  const sample = field.parent.fields
    .filter(({ name }) => name in context)
    .reduce(without, SAMPLES[field.parent.name] ?? {});
  const message = { ...sample, ...context };
  if (rest.length === 0 && !isChanged) return message;
  const value = rest.length > 0 ? requestWith(rest, isChanged) : (VALUES[nameOf(field)] ?? otherValueOf(field));
  return { ...without(message, field), [field.name]: field.fieldKind === 'list' ? [value] : value };
}

/** Records the calls of the methods of `port`, and of the watch streams that it returns. */
function record(port: object, effects: unknown[]): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(port)))) {
    if (typeof value !== 'function' || name === 'constructor') continue;
    Reflect.set(port, name, (...args: unknown[]): unknown => {
      const result: unknown = Reflect.apply(value, port, args);
      if (name === 'watch') record(result as object, effects);
      else effects.push([name, args]);
      return result;
    });
  }
}

async function effectsOf(method: DescMethod, request: JsonObject): Promise<string> {
  const cluster = new AuthCluster(1, { checkInvariants: false });
  await cluster.startAll();
  const { kv, leases, sessions, grants, auth, diagnosis } = cluster.nodes.member(1n);
  const effects: unknown[] = [];
  for (const port of [kv, kv.admin, kv.keyspace, leases, sessions, grants, auth, diagnosis]) record(port, effects);
  const path = `/${method.parent.typeName}/${method.name}`;
  const bytes = messageFromJson(method.input, JSON.stringify(request));
  const connection = cluster.connectionTo(1n);
  const note = (...effect: unknown[]): void => void effects.push(effect);
  if (method.methodKind === 'unary')
    connection.unary(path, bytes, { timeoutMs: 1_000, metadata: {} }, (status) => note(status));
  else {
    const stream = connection.stream(path, {}, { onMessage: note, onEnd: note });
    if ('requests' in request) stream.send(openFrame());
    stream.send(bytes);
  }
  await cluster.clock.advance(20);
  // The id of a new member is random.
  const isRandom = (key: string): boolean => method.name === 'MemberAdd' && key === 'id';
  return JSON.stringify(effects, (key, value: unknown) =>
    isRandom(key) ? undefined : typeof value === 'bigint' ? String(value) : value,
  );
}

it.each(METHODS.map((method) => [`${method.parent.name}.${method.name}`, method] as const))(
  'every request field of the RPC %s has an observable effect, apart from a list of known exceptions',
  async (_, method) => {
    const unchanged = new Map<string, string>();
    const fields: DescField[] = [];
    const ignored: string[] = [];
    for (const path of pathsIn(method.input)) {
      const request = requestWith(path, false);
      const before = unchanged.get(JSON.stringify(request)) ?? (await effectsOf(method, request));
      // Otherwise every field would seem to have an effect.
      if (unchanged.size === 0) expect(await effectsOf(method, request)).toBe(before);
      unchanged.set(JSON.stringify(request), before);
      fields.push(...path.slice(-1));
      if ((await effectsOf(method, requestWith(path, true))) === before) ignored.push(...path.slice(-1).map(nameOf));
    }
    const isListed = (name: string): boolean => name in NOT_VISIBLE || `${method.name}: ${name}` in NOT_VISIBLE;
    expect(ignored).toEqual(fields.map(nameOf).filter(isListed));
  },
);

it('the RPC Coordination.Describe rejects the pagination cursor `after` if results are sorted by name', async () => {
  const describe = registry.getService('quorate.v1.Coordination')?.methods.find(({ name }) => name === 'Describe');
  expect(describe && (await effectsOf(describe, { after: KEY }))).toContain('INVALID_ARGUMENT');
});
