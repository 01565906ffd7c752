/** Failover, retries, login and argument checks of the admin API, against scripted members on a simulated clock. */
import { AuthenticateResponse } from '../../../proto/gen/etcd/auth.ts';
import { MemberListResponse } from '../../../proto/gen/etcd/cluster.ts';
import { SnapshotResponse, StatusResponse } from '../../../proto/gen/etcd/maintenance.ts';
import { expect, it } from 'vitest';
import {
  type AdminClient,
  type AdminOptions,
  type CallStatus,
  type Clock,
  type Connection,
  createAdmin,
} from '../../../client/index.ts';

interface Sent {
  readonly member: string;
  readonly method: string;
  readonly token: string | undefined;
}

/** A response, an error status, or `hang`: no response until the call times out. */
type Reply = Uint8Array | CallStatus | 'hang';

const EMPTY = new Uint8Array();
const WITH_LEADER = StatusResponse.encode(StatusResponse.fromPartial({ leader: 1n })).finish();
const OK: CallStatus = { name: 'OK', text: '', wasSent: true };
const REFUSED: CallStatus = { name: 'UNAVAILABLE', text: 'connection refused', wasSent: false };
const RESET: CallStatus = { name: 'UNAVAILABLE', text: 'connection reset', wasSent: true };
const auth = { user: 'root', password: 'secret' };
const rejection = (quorateCode: string): CallStatus => ({ name: 'UNKNOWN', text: '', wasSent: true, quorateCode });
const token = (text: string): Uint8Array => AuthenticateResponse.encode({ header: undefined, token: text }).finish();

/** Creates an admin client for the members a:1 and b:1. Its clock jumps to each timer when nothing else can run. */
function scripted(reply: (call: Sent) => Reply, options: AdminOptions = {}): { admin: AdminClient; sent: Sent[] } {
  const sent: Sent[] = [];
  let now = 0;
  const clock: Clock = {
    now: () => now,
    wallTime: () => now,
    defer: queueMicrotask,
    setTimer(run, ms) {
      const immediate = setImmediate(() => {
        now += ms;
        run();
      });
      return { cancel: () => clearImmediate(immediate) };
    },
  };
  const connect = (member: string): Connection => {
    const unary: Connection['unary'] = (path, _request, { timeoutMs, metadata }, done) => {
      const call = { member, method: path.split('/')[2] ?? '', token: metadata?.['token'] };
      sent.push(call);
      const result = reply(call);
      if (result !== 'hang') {
        queueMicrotask(() => (result instanceof Uint8Array ? done(OK, result) : done(result, undefined)));
        return () => undefined;
      }
      const timer = clock.setTimer(() => done({ ...RESET, name: 'DEADLINE_EXCEEDED' }, undefined), timeoutMs);
      return () => {
        timer.cancel();
        queueMicrotask(() => done({ ...RESET, name: 'CANCELLED' }, undefined));
      };
    };
    const stream: Connection['stream'] = (path, metadata, handler) => {
      const cancel = unary(path, EMPTY, { timeoutMs: 60_000, metadata }, (status, message) => {
        if (message !== undefined) handler.onMessage(message);
        handler.onEnd(status);
      });
      return { send: () => undefined, pause: () => undefined, resume: () => undefined, cancel };
    };
    return { unary, stream, close: () => undefined };
  };
  return { admin: createAdmin('a:1,b:1', { clock, transport: { connect }, ...options }), sent };
}

const members = (sent: readonly Sent[]): string[] => sent.map(({ member }) => member);

async function download(admin: AdminClient): Promise<string> {
  let text = '';
  for await (const chunk of admin.maintenance.backup()) text += Buffer.from(chunk).toString();
  return text;
}

/** Failures after which a call is known to have had no effect. */
const NO_EFFECT = [REFUSED, rejection('NO_LEADER'), rejection('TOO_MANY_REQUESTS')];

it.each<Reply>([...NO_EFFECT, RESET, 'hang', rejection('TIMEOUT')])(
  'an admin read is retried on the next member when the first member fails with %j',
  async (failure) => {
    const { admin, sent } = scripted(({ member }) => (member === 'a:1' ? failure : EMPTY));
    expect((await admin.maintenance.status()).endpoint).toBe('b:1');
    await admin.users.list();
    expect(members(sent)).toEqual(['a:1', 'b:1', 'b:1']);
  },
);

it.each(NO_EFFECT)(
  'an admin write is retried on the next member if its error proves it was not applied: %j',
  async (failure) => {
    const { admin, sent } = scripted(({ member }) => (member === 'a:1' ? failure : EMPTY));
    await admin.roles.add('billing');
    expect(members(sent)).toEqual(['a:1', 'b:1']);
  },
);

it.each<Reply>([RESET, 'hang', rejection('OUTCOME_UNKNOWN')])(
  'an admin write is not resent after a failure that leaves its outcome unknown: %j',
  async (failure) => {
    const { admin, sent } = scripted(() => failure);
    await expect(admin.members.add(['http://c:2380'])).rejects.toMatchObject({ outcome: 'unknown', member: 'a:1' });
    expect(sent).toHaveLength(1);
  },
);

it('the admin client stops retrying a rejected write shortly before its timeout, so the outcome stays known', async () => {
  const { admin, sent } = scripted(() => rejection('UNHEALTHY_CLUSTER'), { timeout: 1_000 });
  await expect(admin.members.remove('a')).rejects.toMatchObject({ code: 'UNHEALTHY_CLUSTER', outcome: 'notApplied' });
  // Sent to both members at 0, 200 and 400 ms. At 600 ms less than 500 ms would be left.
  expect(sent).toHaveLength(6);
});

it("without a leader, local admin reads succeed, and a write fails with NO_LEADER and each member's error", async () => {
  const { admin } = scripted(({ member, method }) => {
    if (member === 'a:1') return REFUSED;
    return method === 'UserDelete' ? rejection('NO_LEADER') : EMPTY;
  });
  await expect(admin.users.delete('alice')).rejects.toMatchObject({
    code: 'NO_LEADER',
    outcome: 'notApplied',
    detail: expect.stringMatching(/^a:1: connection refused; b:1: NO_LEADER/),
  });
  expect(await admin.diagnosis.inspect()).toMatchObject({ leader: undefined, role: 'follower' });
  await expect(admin.members.moveLeader('a')).rejects.toMatchObject({ code: 'NO_LEADER' });
});

it('an admin call with an endpoint option is sent once, and only to that member', async () => {
  const { admin, sent } = scripted(() => REFUSED);
  await expect(admin.maintenance.status({ endpoint: 'http://c:2' })).rejects.toMatchObject({ member: 'c:2' });
  expect(members(sent)).toEqual(['c:2']);
});

it('moveLeader calls the leader at its advertised address', async () => {
  const list = MemberListResponse.fromPartial({ members: [{ ID: 0xcn, clientURLs: ['http://c:2'] }] });
  const replies: Record<string, Reply> = {
    Status: StatusResponse.encode(StatusResponse.fromPartial({ leader: 0xcn })).finish(),
    MemberList: MemberListResponse.encode(list).finish(),
  };
  const { admin, sent } = scripted(({ method }) => replies[method] ?? EMPTY);
  expect(await admin.members.moveLeader('a')).toBe(true);
  expect(sent.at(-1)).toMatchObject({ method: 'MoveLeader', member: 'c:2' });
});

it('the admin client logs in at a reachable member, and again when its token has expired', async () => {
  let valid = 'first';
  const chunk = SnapshotResponse.encode(SnapshotResponse.fromPartial({ blob: Buffer.from('data') })).finish();
  const { admin, sent } = scripted(
    (call) => {
      if (call.member === 'a:1') return REFUSED;
      if (call.method === 'Authenticate') return token(valid);
      if (call.method === 'Status') return WITH_LEADER;
      if (call.method === 'Range') return EMPTY;
      if (call.token !== valid) return rejection('INVALID_AUTH_TOKEN');
      return call.method === 'Snapshot' ? chunk : EMPTY;
    },
    { auth },
  );
  await admin.roles.add('one');
  valid = 'second';
  await admin.roles.add('two');
  valid = 'third';
  expect(await download(admin)).toBe('data');
  expect(sent.map((call) => call.token ?? `login at ${call.member}`).join(', ')).toBe(
    'login at a:1, login at b:1, first, first, login at b:1, second, second, second, second, login at b:1, third',
  );
});

it('concurrent admin calls to a specific endpoint log in once, and only at that endpoint', async () => {
  const { admin, sent } = scripted(({ member }) => (member === 'a:1' ? 'hang' : token('t')), { auth });
  const options = { endpoint: 'b:1', timeout: 2_000 };
  await Promise.all([admin.users.list(options), admin.roles.list(options)]);
  expect(sent.map((call) => `${call.method} ${call.member}`)).toEqual([
    'Authenticate b:1',
    'UserList b:1',
    'RoleList b:1',
  ]);
});

it('an admin call pinned to an unreachable endpoint reports its address, and logs in at no other member', async () => {
  const { admin, sent } = scripted(({ member }) => (member === 'a:1' ? 'hang' : REFUSED), { auth });
  const expected = { code: 'UNAVAILABLE', member: 'b:1', detail: 'connection refused', outcome: 'notApplied' };
  await expect(admin.users.list({ endpoint: 'b:1', timeout: 2_000 })).rejects.toMatchObject(expected);
  expect(members(sent)).toEqual(['b:1']);
});

it.each(['NOT_ON_LEARNER', 'NO_LEADER'])(
  'the admin client logs in at another member if the endpoint rejects logins with %s',
  async (code) => {
    const { admin, sent } = scripted(
      ({ member, method }) => (method !== 'Authenticate' ? EMPTY : member === 'b:1' ? rejection(code) : token('t')),
      { auth },
    );
    await admin.maintenance.status({ endpoint: 'b:1' });
    expect(members(sent)).toEqual(['b:1', 'a:1', 'b:1']);
    expect(sent.at(-1)?.token).toBe('t');
  },
);

it('an admin call whose login hangs proceeds with the auth token that a concurrent call obtained', async () => {
  const logins: Record<string, Reply> = { 'a:1': 'hang', 'b:1': token('t'), 'c:1': rejection('NOT_ON_LEARNER') };
  const { admin, sent } = scripted(({ member, method }) => (method === 'Authenticate' && logins[member]) || EMPTY, {
    auth,
  });
  await Promise.all(['c:1', 'b:1'].map((endpoint) => admin.maintenance.status({ endpoint, timeout: 2_000 })));
  expect(sent).toContainEqual({ member: 'c:1', method: 'Status', token: 't' });
});

it.each([
  [{}, 1],
  [{ auth }, 4],
])(
  'an admin call fails with INVALID_AUTH_TOKEN if the member rejects every token (client options %j)',
  async (options, calls) => {
    const { admin, sent } = scripted(
      ({ method }) => (method === 'Authenticate' ? token('t') : rejection('INVALID_AUTH_TOKEN')),
      options,
    );
    await expect(admin.users.list()).rejects.toMatchObject({ code: 'INVALID_AUTH_TOKEN' });
    expect(sent).toHaveLength(calls);
  },
);

it('the admin client lists the error of each member once when no member accepts the login', async () => {
  const { admin } = scripted(() => REFUSED, { auth });
  const detail = 'a:1: connection refused; b:1: connection refused';
  await expect(admin.users.list()).rejects.toMatchObject({ code: 'UNAVAILABLE', detail });
});

it.each(['CANCELED', 'CLOSED'])('an interrupted admin write rejects with %s and an unknown outcome', async (code) => {
  const controller = new AbortController();
  const { admin, sent } = scripted(() => {
    queueMicrotask(() => (code === 'CLOSED' ? admin.close() : controller.abort()));
    return 'hang';
  });
  const { signal } = controller;
  await expect(admin.roles.add('one', { signal })).rejects.toMatchObject({ code, outcome: 'unknown' });
  await expect(admin.roles.add('two', { signal })).rejects.toMatchObject({ code, outcome: 'notApplied' });
  expect(sent).toHaveLength(1);
});

it.each([
  ['a denied read', rejection('PERMISSION_DENIED'), 'PERMISSION_DENIED'],
  ['reads that time out', 'hang', 'NO_LEADER'],
] as const)('a backup requests no snapshot after %s', async (_, read, code) => {
  const { admin, sent } = scripted(({ method }) => ({ Status: WITH_LEADER, Range: read })[method] ?? EMPTY);
  await expect(download(admin)).rejects.toMatchObject({ code });
  expect(sent.map(({ method }) => method)).not.toContain('Snapshot');
});

it('the admin client rejects on a malformed response and on an interrupted backup', async () => {
  const { admin } = scripted(
    ({ method }) => ({ Snapshot: RESET, Status: WITH_LEADER, Range: EMPTY })[method] ?? Uint8Array.of(0x12, 0xff),
  );
  await expect(admin.users.list()).rejects.toMatchObject({ code: 'UNRECOGNIZED' });
  await expect(download(admin)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

it.each<[string, (admin: AdminClient) => Promise<unknown>]>([
  ['id must be a string of 1 to 16 hexadecimal digits, not "node-1"', (admin) => admin.members.remove('node-1')],
  ['peerUrls must be a non-empty array', (admin) => admin.members.add('http://c:2380' as never)],
  ['has no option "lerner"', (admin) => admin.members.add(['http://c:2380'], { lerner: true } as never)],
  ['not "session"', (admin) => admin.members.list({ consistency: 'session' as never })],
  ['has no option "member"', (admin) => admin.maintenance.status({ member: 'a:1' } as never)],
  ['endpoint must be one host:port', (admin) => admin.maintenance.status({ endpoint: 'a:1,b:1' })],
  ['endpoint must be one host:port', (admin) => admin.maintenance.defragment(undefined as never)],
  ['revision must be', (admin) => admin.maintenance.hash('a:1', { revision: -1 })],
  ['timeout must be', (admin) => admin.auth.status({ timeout: '5s' as never })],
  ['signal must be', (admin) => admin.auth.status({ signal: new AbortController() as never })],
  ['password must be a string, not of type undefined', (admin) => admin.users.add('alice', undefined as never)],
  ['not "all"', (admin) => admin.roles.grantPermission('r', 'all' as never, 'key')],
  ['range must be', (admin) => admin.roles.revokePermission('r', {} as never)],
  ['alarm.type must be', (admin) => admin.alarms.disarm({ member: 'a', type: 7 })],
  ['to 1000, not 1001', (admin) => admin.diagnosis.renewals(Array.from({ length: 1_001 }, () => '1'))],
])('the admin client rejects an invalid argument without a request: %s', async (detail, call) => {
  const { admin, sent } = scripted(() => EMPTY);
  await expect(call(admin)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    detail: expect.stringContaining(detail),
  });
  expect(sent).toEqual([]);
});

it('createAdmin throws on `namespace`, an option that only connect() supports', () => {
  expect(() => createAdmin('a:1', { namespace: 'app/' } as never)).toThrow('createAdmin has no option "namespace"');
});

it('the admin client switches to the next member after a failed write, even during a concurrent token refresh', async () => {
  let valid = 'first';
  const { admin, sent } = scripted(
    (call) => {
      if (call.method === 'Authenticate') return token(valid);
      if (call.method === 'RoleAdd') return RESET;
      return call.token === valid ? EMPTY : rejection('INVALID_AUTH_TOKEN');
    },
    { auth },
  );
  await admin.users.list();
  valid = 'second';
  await Promise.all([admin.users.list(), expect(admin.roles.add('r')).rejects.toMatchObject({ member: 'a:1' })]);
  await admin.users.list();
  expect(sent.at(-1)?.member).toBe('b:1');
});
